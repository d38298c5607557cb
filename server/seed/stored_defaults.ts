// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Completes the key `defaults` from the state. Compose and Helm give the same file to a new server
 * and to one that upgrades, so only the state can tell them apart.
 *
 * @module
 */

import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources, peekResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { settingsOf } from "../../resources/cluster/settings.ts";
import { KubernetesReleaseList } from "../../resources/kubernetes/kubernetes_release.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../resources/risk/risk.ts";
import { DEFAULTS_RELEASES, LATEST_DEFAULTS } from "../../resources/system/recommended_settings.ts";
import { type Config, parseConfig } from "../config/parse_config.ts";
import { findPrivateKey } from "./seed.ts";

const DISCOVER = "kubernetesReleases.discover";

/** The configuration in effect. Call it before the state is seeded. */
export function resolveDefaults(config: Config, state: StateCore): Config {
  if (config.defaults === "none" || findPrivateKey(state) === undefined) return config;
  const last = peekResource(state, RiskPolicy, RISK_POLICY_ID)?.spec;
  // An unknown release is that of a newer server, whose defaults include all of ours.
  const release = DEFAULTS_RELEASES.find((each) => each === (last?.defaults || "none")) ??
    LATEST_DEFAULTS;
  const wasDiscovering = state.snapshot(KubernetesReleaseList).length > 0 ||
    release !== "none" && !last?.missingSettings.includes(DISCOVER);
  // A release channel would install the newly discovered releases without anybody asking for it.
  const wouldUpgrade = !wasDiscovering &&
    listResources(state, Cluster).some(({ metadata }) => settingsOf(metadata).releaseChannel);
  return parseConfig(config.text.reveal(), { release, withheld: wouldUpgrade ? [DISCOVER] : [] });
}
