// SPDX-License-Identifier: AGPL-3.0-or-later

/** Names the parts of a machine's desired state, and finds those that have changed. @module */

import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { SecretRotationSpec_Component as Component } from "../../../proto/gen/omni/specs_pb.ts";
import {
  type RolloutChange,
  RolloutChange_Kind as Kind,
  RolloutChangeSchema,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { hashUserInputs } from "../../config/generate/config_inputs.ts";
import type { RecordFacts } from "./record_facts.ts";
import type { PatchSet } from "../../../proto/gen/batuta/incident_pb.ts";
import { toPatchSet } from "../../../resources/config/config_rollback.ts";
import { secretId, selectSecrets } from "../../../resources/config/config_secret.ts";
import { revisionOfPatch } from "../../../resources/config/patch_versions.ts";

/** A change that a machine has no record of yet. */
export interface NewChange {
  readonly change: RolloutChange;
  readonly previousRevision?: string;
  readonly target?: string;
}

const HASH_LENGTH = 8;

/** Eight hexadecimal digits that stand for a text. */
export function shortHash(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, HASH_LENGTH);
}

/** Builds a change. */
export function rolloutChange(kind: Kind, revision = "", subject = ""): RolloutChange {
  return create(RolloutChangeSchema, { kind, revision, subject });
}

/** The part of the desired state that a change sets. A later change of that part supersedes it. */
export function partOf(change: RolloutChange | undefined): string {
  return `${change?.kind === Kind.IMAGE ? Kind.TALOS : change?.kind}/${change?.subject}`;
}

function listPatches(set: PatchSet | undefined): RolloutChange[] {
  return set?.ids.map((id) => rolloutChange(Kind.PATCH, revisionOfPatch(set, id), id)) ?? [];
}

/** No revision derives from the value of a secret. */
export function listDesired({ cluster, patches, sources, rotation }: RecordFacts): RolloutChange[] {
  const secrets = patches ? selectSecrets(patches.metadata, sources.configSecrets).found : [];
  const site = sources.site && { ...sources.site, secrets: new Map() };
  const settings = hashUserInputs({ ...sources, site, patches: undefined, factory: undefined });
  const authority = rotation?.spec.component === Component.TALOS_CA ? "Talos" : "Kubernetes";
  return [
    ...listPatches(patches && toPatchSet(patches)),
    ...[...secrets].map(([name, { version }]) =>
      rolloutChange(Kind.SECRET, String(version), secretId(cluster.metadata.id, name))
    ),
    rolloutChange(Kind.SETTINGS, settings.slice(0, HASH_LENGTH)),
    rolloutChange(Kind.TALOS, cluster.spec.talosVersion),
    rolloutChange(Kind.KUBERNETES, cluster.spec.kubernetesVersion),
    ...rotation?.spec.phase ? [rolloutChange(Kind.ROTATION, authority)] : [],
  ];
}

/**
 * The desired state before the rollouts that are under way, for a machine without a record: it has
 * just joined, or an earlier release has begun them.
 */
export function listDesiredBefore(
  desired: readonly RolloutChange[],
  facts: RecordFacts,
): RolloutChange[] {
  const { earlier: { patches, talos, kubernetes }, rollback, sources } = facts;
  const { restored, proposed } = rollback?.spec ?? {};
  const { pending, earlier, passed } = patches?.spec ?? {};
  const effective = sources.patches && toPatchSet(sources.patches);
  const good = restored ?? proposed ?? (pending ? undefined : earlier) ?? passed ?? effective;
  const versions: Partial<Record<Kind, string | undefined>> = {
    [Kind.TALOS]: talos?.spec.lastUpgradeVersion,
    [Kind.KUBERNETES]: kubernetes?.spec.isReverting ? "reverted" : kubernetes?.spec.version,
  };
  const others = desired.filter(({ kind }) => kind !== Kind.PATCH && kind !== Kind.ROTATION)
    .map((change) => ({ ...change, revision: versions[change.kind] || change.revision }));
  return [...listPatches(good), ...others];
}

/** The changes between two desired states. A secret comes and goes with its patch. */
export function diffDesired(
  before: readonly RolloutChange[],
  after: readonly RolloutChange[],
): NewChange[] {
  const revisions = new Map(before.map((change) => [partOf(change), change.revision]));
  const kept = new Set(after.map(partOf));
  const removed = before.filter((change) =>
    change.kind === Kind.PATCH && !kept.has(partOf(change))
  );
  return [...after, ...removed.map((change) => ({ ...change, revision: "" }))]
    .filter((change) => change.kind !== Kind.SECRET || revisions.has(partOf(change)))
    .map((change) => ({ change, previousRevision: revisions.get(partOf(change)) ?? "" }))
    .filter(({ change, previousRevision }) => change.revision !== previousRevision);
}
