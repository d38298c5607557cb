// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tells a configuration that a user asked for while a machine's drift was reported from one that the
 * server made by itself, or before the drift. Only the first may undo drift with a mere warning.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { isSameBytes } from "../../../lib/base/bytes.ts";
import type { SpecOf } from "../../../lib/cosi/resource.ts";
import type { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";
import { releaseDelayOf } from "../../../resources/release/channel.ts";
import { type ConfigFacts, hashUserInputs } from "./config_inputs.ts";
import { wasAppliedLast } from "../config_hash.ts";

type Spec = SpecOf<typeof ClusterMachineConfig>;
type Next = Pick<Spec, "data" | "rotationStep" | "components">;

/** Whether a new Kubernetes version of a cluster certainly comes from a user. */
export function isUpgradedByUsers(cluster: ConfigFacts["cluster"]): boolean {
  return cluster !== undefined && releaseDelayOf(cluster.metadata) === undefined;
}

function isRequested(facts: ConfigFacts, stored: Spec, next: Next): boolean {
  const isUpgrade = !isDeepStrictEqual(stored.components?.versions, next.components?.versions);
  return stored.origin !== undefined && stored.origin.inputsSha256 !== hashUserInputs(facts) ||
    stored.rotationStep !== next.rotationStep || isUpgrade && isUpgradedByUsers(facts.cluster);
}

/** The value of `ConfigOrigin.knownDriftSha256` for the next configuration. */
export function knownDriftOf(facts: ConfigFacts, next: Next): string {
  const [stored, drift] = [facts.current?.spec, facts.status?.spec.drift];
  const known = stored?.origin?.knownDriftSha256 ?? "";
  if (stored === undefined || isSameBytes(stored.data, next.data)) return known;
  const wasApplied = ({ data }: Next) =>
    facts.status !== undefined && wasAppliedLast(data, facts.status.spec);
  // The plan of a withdrawn change shows no effect.
  if (drift === undefined || wasApplied(next)) return "";
  if (isRequested(facts, stored, next)) return drift.sha256;
  return wasApplied(stored) ? "" : known;
}
