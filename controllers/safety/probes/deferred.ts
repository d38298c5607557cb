// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the parts of a pending configuration change that one machine must test first. @module */

import { createHash } from "node:crypto";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { PROBE_KINDS, type ProbeKind } from "../../../lib/lang/probe_kinds.ts";
import type { MachineSetSlotsSpec } from "../../../proto/gen/batuta/rollout_pb.ts";
import type { DeferredChange } from "../../../proto/gen/batuta/verification_pb.ts";
import type { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import type { ConfigDocument } from "../../../talos/config/documents.ts";
import {
  assumeHashes,
  type SecretHashes,
  UNKNOWN_HASH,
  withSecretHashes,
} from "../../../talos/config/effects/secret_hashes.ts";
import {
  changesBetween,
  onTalos,
  readSettings,
  type SettingChange,
  type Settings,
} from "../../../talos/config/effects/settings.ts";
import { isEtcdMember } from "../etcd/etcd_health.ts";
import { documentsOf, redactedText, secretHashesOf } from "../../config/config_text.ts";
import { CONTROL_PLANE_ENTRIES_EFFECT } from "../../../talos/config/effects/table.ts";

type Applied = Resource<typeof ClusterMachineConfigStatus>;

interface Comparison {
  readonly applied: string;
  readonly talosVersion: string;
  readonly changes: readonly SettingChange[];
  readonly deferred: readonly SettingChange[];
}

/** Several controllers need the comparison, in each step of a change. */
const KNOWN = new WeakMap<Uint8Array, Comparison>();

/** The settings that need a test, among those in which `config` differs from the running one. */
export function findDeferred(config: Uint8Array, status: Applied): readonly SettingChange[] {
  return compare(config, status).deferred;
}

/** The settings in which `config` differs from the running one. */
export function findChanges(config: Uint8Array, status: Applied): readonly SettingChange[] {
  return compare(config, status).changes;
}

function compare(config: Uint8Array, status: Applied): Comparison {
  const { clusterMachineConfigSha256: applied, talosVersion } = status.spec;
  const known = KNOWN.get(config);
  if (known?.applied === applied && known.talosVersion === talosVersion) return known;
  const running = runningSettings(status, secretHashesOf(config));
  const changes = onTalos(
    changesBetween(running, desiredSettings(config)).filter((change) => !isAddressUpdate(change)),
    talosVersion,
  );
  const deferred = changes
    .filter(({ effect }) =>
      runsPods(running) ? !effect.isInert : effect.probes ?? effect.canaryReboot
    )
    .map(withoutGuessedReboot);
  const comparison = { applied, talosVersion, changes, deferred };
  KNOWN.set(config, comparison);
  return comparison;
}

/** A worker gets new control plane addresses outside any rollout. */
function isAddressUpdate({ effect, before, after }: SettingChange): boolean {
  return effect === CONTROL_PLANE_ENTRIES_EFFECT && before !== "" && after !== "";
}

/** A secret that may have changed is enough for probes, but not for a reboot. */
function withoutGuessedReboot(change: SettingChange): SettingChange {
  const { before, after, effect: { canaryReboot: _, ...effect } } = change;
  const isGuess = before.endsWith(UNKNOWN_HASH) && after.startsWith(before.slice(0, -1));
  return isGuess ? { ...change, effect } : change;
}

/** Whether a machine with these settings belongs to a Kubernetes cluster. */
export function runsPods(settings: Settings): boolean {
  return settings.has("cluster.controlPlane") || settings.has("KubeClusterConfig.endpoint");
}

/** The settings of a generated configuration, with keyed hashes for its secrets. */
export function desiredSettings(config: Uint8Array): Settings {
  return withSecretHashes(readSettings(redactedText(config)), secretHashesOf(config));
}

/** An adoption, a restore and older servers record no hashes. */
export function runningSettings({ spec }: Applied, desired: SecretHashes): Settings {
  const settings = readSettings(spec.redactedCurrentMachineConfig);
  const isRecorded = spec.secretHashesSha256 === spec.clusterMachineConfigSha256;
  return withSecretHashes(
    settings,
    isRecorded ? spec.secretHashes : assumeHashes(settings, desired),
  );
}

/** Only the last one is kept: a machine under test is polled, and a fleet's documents are large. */
let parsed: { readonly text: string; readonly documents: readonly ConfigDocument[] } | undefined;

/** The redacted configuration that a machine runs. */
export function runningDocuments(status: Applied | undefined): readonly ConfigDocument[] {
  const text = status?.spec.redactedCurrentMachineConfig ?? "";
  if (parsed?.text !== text) parsed = { text, documents: documentsOf(text) ?? [] };
  return parsed.documents;
}

/** The kinds of probes that test some changes. */
export function probeKindsOf(changes: readonly Pick<SettingChange, "effect">[]): ProbeKind[] {
  const kinds = changes.flatMap(({ effect: { isInert, isTried, probes = [] } }) =>
    isInert ? [] : ["container", "network", ...isTried ? ["dns", "connect"] : [], ...probes]
  );
  return PROBE_KINDS.filter((kind) => kinds.includes(kind));
}

/** Whether a machine holds the first slot of its set's present rollout. */
export function isFirstOfSet(
  id: string,
  { slots = [], changed = [] }: Partial<MachineSetSlotsSpec> = {},
): boolean {
  const own = slots.find(({ machine }) => machine === id);
  return own !== undefined &&
    (own.isCanary ||
      ![...slots, ...changed].some((other) =>
        other.machine !== id && other.purpose === own.purpose && other.wasWell &&
        other.number < own.number
      ));
}

/** After the first of a set, the workers up to this place in a rollout are probed, and every power of two. */
const PROBED_FOLLOWERS = 4;

/**
 * The first and the latest machine of its set that a later machine tests its pod network against.
 * Each test takes a few seconds, so in a large set most machines get none.
 */
export function changedPeersOf(
  id: string,
  { slots = [], changed = [] }: Partial<MachineSetSlotsSpec> = {},
): string[] {
  const own = slots.find(({ machine }) => machine === id);
  const earlierOf = (all: MachineSetSlotsSpec["slots"]) =>
    all.filter(({ machine, purpose, number }) =>
      own !== undefined && machine !== id && purpose === own.purpose && number < own.number
    ).map(({ machine }) => machine);
  const peers = earlierOf(changed);
  const place = 1 + new Set([...peers, ...earlierOf(slots)]).size;
  return place <= PROBED_FOLLOWERS || Number.isInteger(Math.log2(place))
    ? [...new Set([...peers.slice(0, 1), ...peers.slice(-1)])]
    : [];
}

/** The hash of a setting's value. */
export function hashOf(value: string): string {
  return createHash("sha256").update(value).digest("hex").slice(0, 16);
}

/** Identifies a change. Machines that get the same change have the same key. */
export function keyOf(
  { id, before, after }: Pick<DeferredChange, "id" | "before" | "after">,
): string {
  return `${id} ${before} ${after}`;
}

/** Identifies what some changes set, whatever a machine has now. */
export function changeIdOf(changes: readonly SettingChange[]): string {
  const values = changes.filter(({ effect }) => !effect.isInert)
    .map(({ id, after }) => `${id} ${after}`);
  return hashOf(values.sort().join("\n"));
}

/** The part of a key that names the setting and its new value. */
export function targetOf(key: string): string {
  return key.replace(/ \S+( \S+)$/, "$1");
}

/** Whether two lists of keys change the same setting. One patch can give each machine another value. */
export function overlaps(left: readonly string[], right: readonly string[]): boolean {
  const settingOf = (key: string): string => key.replace(/ \S+ \S+$/, "");
  return !new Set(left.map(settingOf)).isDisjointFrom(new Set(right.map(settingOf)));
}

/** Whether a cluster keeps its Kubernetes API while a machine reboots only for a test. */
export function isDispensable(
  isControlPlane: boolean,
  statuses: readonly Resource<typeof ClusterMachineStatus>[],
): boolean {
  // A control plane that has not joined etcd yet does not help the quorum.
  return !isControlPlane || statuses.filter(isEtcdMember).length >= 3;
}

/** The changes of a verification that have not been reverted. */
export function openChanges(
  { changes }: { readonly changes: readonly DeferredChange[] },
): DeferredChange[] {
  return changes.filter(({ before, after }) => before !== after);
}
