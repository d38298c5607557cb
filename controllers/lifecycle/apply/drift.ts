// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Compares the configuration that a machine runs with the one that the server has applied.
 *
 * As in an adoption, the running text replaces the applied one in the status. So plans, risk checks
 * and try mode start from what the machine runs.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import type { Found } from "../../../lib/cosi/inputs.ts";
import type { SpecOf } from "../../../lib/cosi/resource.ts";
import { mapStrings } from "../../../lib/lang/secret_references.ts";
import { ConfigDriftSchema } from "../../../proto/gen/batuta/controller_state_pb.ts";
import type {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { differences } from "../../../talos/config/adoption/compare.ts";
import { loadConfig } from "../../../talos/config/config_load.ts";
import { hashSecrets } from "../../../talos/config/effects/secret_hashes.ts";
import { readSettings } from "../../../talos/config/effects/settings.ts";
import { insertedSecretsOf } from "../../../talos/config/secret_values.ts";
import {
  isSameConfig,
  redactedRunningText,
  redactedText,
  secretHashesOf,
} from "../../config/config_text.ts";
import {
  appliedTextSha256,
  findAddressUpdate,
  hashText,
  wasAppliedLast,
} from "../../config/config_hash.ts";

type Status = SpecOf<typeof ClusterMachineConfigStatus>;

const MAX_SETTINGS = 100;
const MAX_EXPECTED = 16;

/** `differences` ignores these too: a move to another server edits them. */
const JOIN_DOCUMENTS = /^(?:SideroLink|EventSink|KmsgLog)Config\b/;

/** Whether a running configuration with this hash tells nothing new. */
export function isExpected(status: Status, sha256: string): boolean {
  return [
    status.drift?.sha256 ?? appliedTextSha256(status),
    status.applyingSha256,
    findAddressUpdate(status)?.sendingSha256,
    ...status.expectedSha256s,
  ].includes(sha256);
}

/** The expected hashes of a status, with one more. */
export function expecting(status: Status | undefined, sha256: string | undefined): string[] {
  const others = status?.expectedSha256s.filter((each) => each !== sha256) ?? [];
  return sha256 ? [...others, sha256].slice(-MAX_EXPECTED) : others;
}

/** The fields that record a running configuration; `undefined` if there is nothing to record. */
export function compareRunning(
  status: Status,
  config: Found<typeof ClusterMachineConfig>,
  running: string,
): Partial<Status> | undefined {
  const sha256 = hashText(running);
  const applied = status.drift?.applied ?? status.redactedCurrentMachineConfig;
  const appliedSha256 = status.drift?.appliedSha256 ?? status.clusterMachineConfigSha256;
  if (!config?.spec.data.length || applied === "" || isExpected(status, sha256)) return undefined;
  const { data } = config.spec;
  const redacted = redactedRunningText(running, data);
  const visible = redacted === ""
    ? ["a document that this server cannot read"]
    : differences(loadConfig(applied), loadConfig(redacted));
  const isDesired = wasAppliedLast(data, status);
  // An adoption and older servers record no hashes.
  const recorded = status.secretHashesSha256 === appliedSha256 ? status.secretHashes : {};
  const hidden = listChangedSecrets(isDesired ? secretHashesOf(data) : recorded, running, redacted);
  const settings = [...new Set([...visible, ...hidden])];
  // The texts may name different versions of a secret that have the same value.
  const isEqual = isDesired && isSameConfig(running, new TextDecoder().decode(data));
  if (settings.length === 0 || isEqual) {
    return {
      drift: undefined,
      clusterMachineConfigSha256: appliedSha256,
      redactedCurrentMachineConfig: applied,
      expectedSha256s: expecting(status, sha256),
    };
  }
  const isShown = redacted !== "" && hidesSecrets(redacted, applied, data);
  return {
    drift: create(ConfigDriftSchema, {
      sha256,
      settings: settings.slice(0, MAX_SETTINGS),
      isPartial: !isShown || hidden.length > 0 || settings.length > MAX_SETTINGS,
      appliedSha256,
      applied,
    }),
    // An acknowledgement of an earlier drift does not cover this one.
    clusterMachineConfigSha256: appliedSha256,
    redactedCurrentMachineConfig: isShown ? redacted : applied,
    expectedSha256s: [],
  };
}

function listChangedSecrets(
  known: Readonly<Record<string, string>>,
  running: string,
  redacted: string,
): string[] {
  return Object.entries(hashSecrets(running, readSettings(redacted)))
    .filter(([id, hash]) => (known[id] ?? hash) !== hash && !JOIN_DOCUMENTS.test(id))
    .map(([id]) => id);
}

/**
 * Whether a text has none of the write-only secrets that were applied. talosctl drops the comment that
 * locates them, and may move them, so this needs their values from the desired configuration.
 */
function hidesSecrets(redacted: string, applied: string, desired: Uint8Array): boolean {
  const references = (text: string) => new Set(text.match(/\$\(secret:[\w.-]+@\d+\)/g));
  if (!references(applied).isSubsetOf(references(redactedText(desired)))) return false;
  const values = insertedSecretsOf(new TextDecoder().decode(desired));
  let isHidden = true;
  for (const { value } of values.length === 0 ? [] : loadConfig(redacted)) {
    mapStrings(value, (text) => {
      isHidden &&= !values.some((secret) => text.includes(secret));
      return text;
    });
  }
  return isHidden;
}
