// SPDX-License-Identifier: AGPL-3.0-or-later

/** The resources of the automatic rollback, and the patches that a machine gets during one. @module */

import { create } from "@bufbuild/protobuf";
import { defineResource, type Resource } from "../../lib/cosi/resource.ts";
import {
  AppliedPatchesSpecSchema,
  type CompleteRollback,
  CompleteRollbackSchema,
  type ConfigRollbackSpec,
  ConfigRollbackSpecSchema,
  type PatchSet,
  PatchSetSchema,
} from "../../proto/gen/batuta/incident_pb.ts";
import { ANNOTATION_SECRETS } from "../labels.ts";
import { SECRET_IN_CLUSTER } from "../permissions.ts";
import type { ClusterMachineConfigPatch } from "./machine_config.ts";

type Patches = Resource<typeof ClusterMachineConfigPatch>;

/** The patches that a machine runs, and those that last passed its health gate; the ID is its UUID. */
export const AppliedPatches = defineResource({
  type: "AppliedPatches.batuta.altlinux.org",
  namespace: "default",
  schema: AppliedPatchesSpecSchema,
  writer: "controller",
  permissions: SECRET_IN_CLUSTER,
  access: "readOnly",
});

/**
 * The rollback of config patches that have failed on a machine; the ID is the machine's UUID. It
 * exists until one of these patches changes, or a user retries them.
 */
export const ConfigRollback = defineResource({
  type: "ConfigRollbacks.batuta.altlinux.org",
  namespace: "default",
  schema: ConfigRollbackSpecSchema,
  writer: "controller",
  permissions: SECRET_IN_CLUSTER,
  access: "readOnly",
});

/** A machine's patches in their stored form. */
export function toPatchSet({ metadata, spec }: Patches): PatchSet {
  const secrets = metadata.annotations[ANNOTATION_SECRETS] ?? "";
  const { patchIds: ids, patches: texts, templates } = spec;
  return create(PatchSetSchema, { ids, texts, secrets, templates });
}

/** The generator's input with other patches. */
export function withPatchSet({ metadata, spec }: Patches, set: PatchSet): Patches {
  return {
    metadata: { ...metadata, annotations: { [ANNOTATION_SECRETS]: set.secrets } },
    spec: {
      ...spec,
      patchIds: set.ids,
      patches: set.texts,
      templates: set.templates,
      missingVariables: [],
    },
  };
}

/** The IDs of the patches that were added, edited or removed. */
export function changedPatches(
  before: PatchSet | undefined,
  after: PatchSet | undefined,
): string[] {
  const byId = (set?: PatchSet) => new Map(set?.ids.map((id, index) => [id, set.texts[index]]));
  const [one, other] = [byId(before), byId(after)];
  return [...new Map([...one, ...other]).keys()].filter((id) => one.get(id) !== other.get(id));
}

/** The IDs of the patches whose change was rolled back; none if the rollback was skipped. */
function rolledBackPatches({ restored, failed }: ConfigRollbackSpec): string[] {
  return restored === undefined ? [] : changedPatches(restored, failed);
}

/** The IDs of the patches that reach no further machine: the rolled back ones, and those that a late rollback waits for. */
export function heldPatches(rollback: ConfigRollbackSpec): string[] {
  const { restored, proposed, failed, isSuperseded } = rollback;
  const good = restored ?? proposed;
  return good === undefined || isSuperseded ? [] : changedPatches(good, failed);
}

/** The text of a patch before a machine's variables are inserted; absent if the set lacks the patch. */
export function sourceOfPatch(set: PatchSet | undefined, id: string): string | undefined {
  const text = set?.texts[set.ids.indexOf(id)];
  return text && (templateOfPatch(set, id) || text);
}

/** The entry of a patch in `templates`. */
export function templateOfPatch(set: PatchSet | undefined, id: string): string | undefined {
  return set !== undefined && Object.hasOwn(set.templates, id) ? set.templates[id] : undefined;
}

/** Whether the rolled back change is still desired. An edit of any of its patches is a new attempt. */
export function isStillDesired(rollback: ConfigRollbackSpec, desired: Patches): boolean {
  const edited = new Set(changedPatches(rollback.failed, toPatchSet(desired)));
  return !rolledBackPatches(rollback).some((id) => edited.has(id));
}

/**
 * Whether a rollback goes on after a retry, or an edit that is no undo. A late one does: its machine
 * was down when it got its slot, so the health gate could not tell whether the patch still breaks it.
 */
export function outlastsEdit(rollback: ConfigRollbackSpec, desired: Patches): boolean {
  const differing = new Set(changedPatches(rollback.restored, toPatchSet(desired)));
  return rollback.isLate && !rollback.isComplete &&
    rolledBackPatches(rollback).some((id) => differing.has(id));
}

/** All rollbacks of a machine, oldest first. */
export function listRollbacks(spec: ConfigRollbackSpec | undefined): ConfigRollbackSpec[] {
  if (spec === undefined) return [];
  const earlier = spec.earlier.map(({ $typeName: _, ...fields }) =>
    create(ConfigRollbackSpecSchema, { ...fields, isComplete: true, admitsOtherChanges: true })
  );
  return [...earlier, spec];
}

/** A complete rollback as an entry of `earlier`. */
export function toEarlierRollback(
  { $typeName: _, ...fields }: ConfigRollbackSpec,
): CompleteRollback {
  return create(CompleteRollbackSchema, fields);
}

/** Whether the machine gets exactly the restored patches, so that no other change disturbs its recovery. */
export function pinsAllPatches(rollback: ConfigRollbackSpec | undefined): boolean {
  if (rollback?.restored === undefined) return false;
  return !rollback.isComplete || !rollback.admitsOtherChanges;
}
