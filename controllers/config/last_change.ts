// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the diff of a machine's last configuration change in its status. The diff
 * is written with the new configuration, so the history needs no copy of the old one.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { instantMs, type Resource } from "../../lib/cosi/resource.ts";
import {
  type LastConfigChange,
  LastConfigChange_Impact as StoredImpact,
  LastConfigChangeSchema,
} from "../../proto/gen/batuta/controller_state_pb.ts";
import type {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import { diffTexts } from "../../talos/config/diff.ts";
import { type Impact, IMPACTS } from "../../talos/config/effects/effect.ts";

const MAX_LENGTH = 64 << 10;
/** The maximum number of changed keys in a message. */
const MAX_KEYS = 6;

const STORED_IMPACTS: Readonly<Record<Impact, StoredImpact>> = {
  any: StoredImpact.ANY,
  kubelet: StoredImpact.KUBELET,
  talosApi: StoredImpact.TALOS_API,
  none: StoredImpact.NONE,
};

/** The record of a change. Absent for a first or an unchanged configuration. */
export function changeOf(
  before: AppliedConfig,
  after: AppliedConfig,
  nowMs: number,
  impact: Impact = "any",
): LastConfigChange | undefined {
  const sha256 = after.clusterMachineConfigSha256;
  if (["", sha256].includes(before.clusterMachineConfigSha256)) return undefined;
  const whole =
    diffTexts(before.redactedCurrentMachineConfig, after.redactedCurrentMachineConfig) ||
    "@@ -0,0 +0,0 @@ only secrets differ\n";
  const diff = whole.length <= MAX_LENGTH
    ? whole
    : `${whole.slice(0, whole.lastIndexOf("\n", MAX_LENGTH))}\n\\ the rest is too large to keep\n`;
  return create(LastConfigChangeSchema, {
    sha256,
    time: timestampFromMs(nowMs),
    diff,
    impact: STORED_IMPACTS[impact],
  });
}

/** The impact of the change that produced the applied configuration. */
export function lastImpactOf({ spec }: Resource<typeof ClusterMachineConfigStatus>): Impact {
  if (spec.lastChange?.sha256 !== spec.clusterMachineConfigSha256) return "any";
  const stored = spec.lastChange.impact;
  return IMPACTS.find((impact) => STORED_IMPACTS[impact] === stored) ?? "any";
}

/** The change that produced the applied configuration. A rejected change is not returned. */
export function findLastChange(
  { spec }: Resource<typeof ClusterMachineConfigStatus>,
): { readonly time: string; readonly diff: string } | undefined {
  if (spec.lastChange?.sha256 !== spec.clusterMachineConfigSha256) return undefined;
  const { time, diff } = spec.lastChange;
  return { time: new Date(instantMs(time)).toISOString(), diff };
}

/**
 * Names the last change by its time, documents and keys. Values stay out of messages.
 *
 * @param earlierMs Names the change of this time instead, if further changes have followed it.
 */
export function describeLastChange(
  status: Resource<typeof ClusterMachineConfigStatus> | undefined,
  earlierMs = Infinity,
): string {
  const last = status && findLastChange(status);
  if (last === undefined) return "its last configuration change";
  const change = earlierMs < Date.parse(last.time)
    ? { time: new Date(earlierMs).toISOString(), diff: "" }
    : last;
  const find = (pattern: RegExp) => [...change.diff.matchAll(pattern)].map(([, name]) => name);
  const keys = new Set([
    ...find(/^[+-]kind: (\w{1,64})$/gm),
    ...find(/^[+-](?!apiVersion:|kind:|name:) *(?:- )?([\w./-]{1,64}):/gm),
  ]);
  const names = [...keys].slice(0, MAX_KEYS).join(", ") + (keys.size > MAX_KEYS ? ", ..." : "");
  const time = change.time.replace(/\.\d+Z$/, "Z");
  return `the configuration change of ${time}${names === "" ? "" : ` (${names})`}`;
}

/** The hash and the redacted text of an applied configuration. */
export interface AppliedConfig {
  /** Empty if no configuration has been applied. */
  readonly clusterMachineConfigSha256: string;
  readonly redactedCurrentMachineConfig: string;
}

/** Whether the machine has rejected this version of the configuration. */
export function isRefused(
  { spec }: Resource<typeof ClusterMachineConfigStatus>,
  { metadata }: Resource<typeof ClusterMachineConfig>,
): boolean {
  return spec.lastConfigError !== "" &&
    spec.clusterMachineConfigVersion === String(metadata.version);
}
