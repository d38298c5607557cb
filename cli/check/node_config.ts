// SPDX-License-Identifier: AGPL-3.0-or-later

/** Puts a node's answers into the forms that the checks of configurations take. @module */

import { type ConfigSummary, summarize } from "../../controllers/safety/config_risk/summary.ts";
import { type LiveNode } from "./live_cluster.ts";
import { NEEDS_ADMIN } from "./report.ts";
import { recordVolumes } from "../../controllers/safety/config_risk/volume_record.ts";
import { type ActualVolume } from "../../controllers/safety/config_risk/volumes.ts";
import { type ApiServer, apiServerOf } from "../../controllers/safety/independence/api_servers.ts";
import { bootFactsOf } from "../../controllers/safety/independence/boot_facts.ts";

export function summaryOfText(config: string): ConfigSummary {
  return summarize(new TextEncoder().encode(config));
}

/** A node's volumes, as a server records them when it first sees the node. */
export function actualVolumesOf(
  { config, instance, volumes }: LiveNode,
): Map<string, ActualVolume> {
  const configured = summaryOfText(config).volumes;
  const recorded = recordVolumes({
    boot: instance,
    configured,
    reported: volumes,
    isAssumed: false,
  }, []);
  return new Map(recorded.map((volume) => [volume.id, volume]));
}

/** The control planes, as other nodes reach them. */
export function apiServersOf(controlPlanes: readonly LiveNode[]): ApiServer[] {
  return controlPlanes.map((node) =>
    apiServerOf(node.id, bootFactsOf(node.config), { network: node, connected: true, nodeIps: [] })
  );
}

/** Why a node's configuration cannot be checked; absent if it can. */
export function whyConfigUnread({ config }: Pick<LiveNode, "config">): string | undefined {
  if (config === "") return NEEDS_ADMIN;
  if (summaryOfText(config).redacted !== "") return undefined;
  return "the configuration has fields that this version of Batuta does not know";
}
