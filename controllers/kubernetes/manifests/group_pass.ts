// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Syncs one manifest group: parses its YAML, applies and prunes its objects, and reports each
 * result.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { formatError } from "../../../lib/base/errors.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { ManifestApi } from "../../../adapters/kubernetes/manifests/manifest_api.ts";
import type { Release } from "../../../adapters/kubernetes/manifests/release.ts";
import type { ObjectOutcome } from "../../../adapters/kubernetes/manifests/sync.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import {
  createInsertionLimit,
  mapStrings,
  maskValues,
  SECRET_REFERENCE,
} from "../../../lib/lang/secret_references.ts";
import { isHook } from "../../../lib/lang/yaml/helm_hooks.ts";
import {
  formatObjectName,
  hasKeepPolicy,
  isPrerequisite,
  KEPT_FOR,
  type Manifest,
  objectKey,
  parseManifests,
} from "../../../lib/lang/yaml/manifests.ts";
import {
  type KubernetesManifestGroupStatusSpec_Item as Item,
  KubernetesManifestGroupStatusSpec_ItemSchema as ItemSchema,
} from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { KubernetesManifestGroupSpec_Mode as Mode } from "../../../proto/gen/omni/specs_pb.ts";
import {
  type ConfigSecret,
  selectSecrets,
  valuesOf,
} from "../../../resources/config/config_secret.ts";
import {
  isDryRun,
  type ManifestGroup,
  overwrites,
  withoutPosition,
} from "../../../resources/kubernetes/manifests.ts";
import { ANNOTATION_RETRY_HOOKS } from "../../../resources/labels.ts";
import { keysOf, keysWantedBy } from "../../safety/risk/pruning.ts";
import { differenceOf } from "./difference.ts";

/** The dependencies of a sync. */
export interface GroupPorts {
  readonly manifests: Pick<ManifestApi, "sync">;
  /** The text of a group, which clients may have compressed. */
  readonly manifestText: (group: ManifestGroup) => string;
}

/** The inputs of a sync. */
export interface GroupPass {
  readonly target: KubernetesTarget;
  readonly previous: Item[];
  /** The objects that earlier syncs have kept. */
  readonly kept?: readonly string[];
  /** The objects that the last sync has released, with their field managers. */
  readonly released?: Readonly<Record<string, string>> | undefined;
  /** Whether an earlier sync has applied all of the current content. */
  readonly wasApplied?: boolean;
  /** All groups of the cluster. */
  readonly groups: readonly ManifestGroup[];
  /** All secrets of the cluster. */
  readonly secrets: readonly Resource<typeof ConfigSecret>[];
}

/** The size limit of all diffs and errors in one status, in characters. */
const MAX_SHOWN = 256 * 1024;
const MAX_KEPT = 50;
const NO_DIFF = "(not shown, because the group uses secrets)";

/** The name of one of the group's ConfigMaps. An ID may contain characters that names must not. */
function configMapOf(prefix: string, id: string): string {
  const hash = createHash("sha256").update(id).digest("hex").slice(0, 8);
  return `${prefix}-${id.toLowerCase().replace(/[^a-z0-9]+/g, "-").slice(0, 60)}-${hash}`;
}

/** The release of a group. A group that moves within its template leaves it to its successor. */
function releaseOf(
  { metadata: { id, phase, annotations } }: ManifestGroup,
  declared: readonly Manifest[],
  secrets: ReadonlyMap<string, { readonly version: number }>,
  { groups, previous, wasApplied }: GroupPass,
): Release | undefined {
  const name = withoutPosition(id);
  const hasSuccessor = phase !== "running" &&
    groups.some(({ metadata }) =>
      metadata.phase === "running" && metadata.id !== id && withoutPosition(metadata.id) === name
    );
  if (hasSuccessor) return undefined;
  // Comments, formatting and compression start no upgrade.
  const content = JSON.stringify(
    [declared, [...secrets].map(([name, { version }]) => [name, version])],
    (_, value) => typeof value === "bigint" ? String(value) : value,
  );
  const hooks = new Set(declared.filter(isHook).flatMap(keysOf));
  const hasApplied = previous.some((item) =>
    item.state === "applied" && !isPrerequisite(item) && !hooks.has(objectKey(item))
  );
  return {
    name: configMapOf("batuta-release", name.replace(/^\*-/, "")),
    digest: createHash("sha256").update(content).digest("hex"),
    retry: annotations[ANNOTATION_RETRY_HOOKS] ?? "",
    applied: wasApplied ? "thisContent" : hasApplied ? "earlierContent" : "nothing",
  };
}

/** Masks the errors and diffs of one status, and limits their total size. */
interface StatusTexts {
  cut(text: string): string;
  diffOf(outcome: ObjectOutcome): string;
}

function createStatusTexts(values: readonly string[], usesSecrets: boolean): StatusTexts {
  let room = MAX_SHOWN;
  const cut = (text: string) =>
    text === "" ? "" : (room -= text.length) >= 0 ? maskValues(text, values) : "(too much to show)";
  // A diff could wrap or encode a value in ways that masking does not know.
  const diffOf = (outcome: ObjectOutcome) =>
    usesSecrets && outcome.change !== "none" ? NO_DIFF : cut(differenceOf(outcome));
  return { cut, diffOf };
}

/** Runs a sync. After a failure the result still lists the objects that were processed. */
export async function syncManifestGroup(
  group: ManifestGroup,
  pass: GroupPass,
  ports: GroupPorts,
  signal: AbortSignal,
): Promise<{ objects: Item[]; kept: string[]; released: Record<string, string>; error: string }> {
  const { id, phase } = group.metadata;
  const onlyCreates = group.spec.mode === Mode.ONE_TIME;
  const onlyShows = isDryRun(group) && phase === "running";
  const previous = new Map(pass.previous.map((item) => [objectKey(item), item]));
  const items = new Map<string, Item>();
  let kept = [...pass.kept ?? []];
  const released: Record<string, string> = {};
  const others = pass.groups.filter(({ metadata }) => metadata.id !== id);
  let elsewhere: Set<string> | undefined;
  const values = valuesOf(pass.secrets);
  const { found } = selectSecrets(group.metadata, pass.secrets);
  const texts = createStatusTexts(values, found.size > 0);
  try {
    const declared = phase === "running" ? parseManifests(ports.manifestText(group)) : [];
    const due = declared.filter((manifest) => {
      const done = onlyCreates && !isHook(manifest) &&
        keysOf(manifest).map((key) => previous.get(key)).find((item) => item?.state === "applied");
      if (done) items.set(objectKey(done), done);
      return !done;
    });
    const outcomes = ports.manifests.sync(pass.target, withSecrets(due, found), {
      inventory: configMapOf("batuta-manifests", id),
      release: releaseOf(group, declared, found, pass),
      fieldManager: "batuta",
      isDryRun: onlyShows,
      isForced: true,
      adopts: "unowned",
      succeedsInstallers: true,
      mayOverwrite: () => overwrites(group),
      onlyCreates,
      leftovers: onlyCreates || isDryRun(group) && !onlyShows ? "release" : "delete",
      isWantedElsewhere: (ref) =>
        (elsewhere ??= keysWantedBy(others, ports.manifestText)).has(objectKey(ref)),
      // The risk check has the consent for all but the objects that it expected to stay.
      mayLoseData: (ref) => !previous.get(objectKey(ref))?.isKept,
      // The risk check knows only the objects in the status. This pass adds the others to it.
      mayDelete: (ref) => (previous.get(objectKey(ref))?.state ?? "pending") !== "pending",
    }, signal);
    for await (const outcome of outcomes) {
      // The objects that an upgrade may prune must stay in the status while a hook holds it.
      for (const [key, item] of outcome.holdsSet ? previous : []) {
        if (item.state === "applied" || item.state === "deleting") items.set(key, item);
      }
      if (outcome.holdsSet) Object.assign(released, pass.released);
      const name = `${formatObjectName(outcome.ref)} `;
      kept = kept.filter((line) => !line.startsWith(name));
      if (outcome.keptFor !== undefined) {
        kept = [...kept, name + KEPT_FOR[outcome.keptFor]].slice(-MAX_KEPT);
      } else if (outcome.managedBy !== undefined) {
        released[formatObjectName(outcome.ref)] = outcome.managedBy;
      } else if (outcome.change !== "deleted") {
        items.set(objectKey(outcome.ref), itemOf(outcome, onlyShows, texts));
      }
    }
    return { objects: [...items.values()], kept, released, error: "" };
  } catch (error) {
    const objects = [...new Map([...previous, ...items]).values()];
    return {
      objects,
      kept,
      released: { ...pass.released, ...released },
      error: maskValues(formatError(error), values),
    };
  }
}

function withSecrets(
  manifests: Manifest[],
  secrets: ReadonlyMap<string, { readonly value: string }>,
): Manifest[] {
  if (secrets.size === 0) return manifests;
  const limited = createInsertionLimit();
  const insert = (text: string) =>
    text.replace(
      SECRET_REFERENCE,
      (whole, name: string) => limited(secrets.get(name)?.value ?? whole),
    );
  return manifests.map((manifest) => ({
    ...manifest,
    object: mapStrings(manifest.object, insert) as Manifest["object"],
  }));
}

function itemOf(
  outcome: ObjectOutcome,
  onlyShows: boolean,
  { cut, diffOf }: StatusTexts,
): Item {
  const { ref: { group, kind, namespace, name }, change, hook, error = "" } = outcome;
  const isPending = error !== "" || onlyShows && change !== "none";
  return create(ItemSchema, {
    ...{ group, kind, namespace, name },
    state: hook ?? (change === "deleting" ? change : isPending ? "pending" : "applied"),
    diff: onlyShows ? diffOf(outcome) : "",
    error: cut(error),
    isKept: hasKeepPolicy(outcome.after ?? ("object" in outcome.ref && outcome.ref.object)),
  });
}
