// SPDX-License-Identifier: AGPL-3.0-or-later

/** Applies patches to copies of the configurations, and reports their errors, reboots and risks. @module */

import { validateConfig } from "../../../talos/config/validate/validate.ts";
import { type ProposedPatch } from "./proposal.ts";
import { type LiveCluster, type LiveNode } from "../live_cluster.ts";
import { actualVolumesOf, summaryOfText, whyConfigUnread } from "../node_config.ts";
import {
  attemptCheck,
  type CheckLine,
  lineOfRisk,
  linesOf,
  NEEDS_NEWER_BATUTA,
  notChecked,
  onEachNode,
} from "../report.ts";
import { findConfigRisks } from "../../../controllers/safety/config_risk/config_risks.ts";
import { ipOf } from "../../../controllers/safety/config_risk/node_addresses.ts";
import { nodeChangeOf } from "../../../controllers/safety/config_risk/node_change.ts";
import { nodeNameOf } from "../../../controllers/safety/config_risk/node_name.ts";
import { schedulingChangeOf } from "../../../controllers/safety/config_risk/scheduling.ts";
import { type ConfigSummary } from "../../../controllers/safety/config_risk/summary.ts";
import {
  holdsValue,
  type SharedValue,
} from "../../../controllers/safety/config_risk/unique_values.ts";
import { findVirtualIpRisks } from "../../../controllers/safety/config_risk/virtual_ips.ts";
import { findPlacementRisks } from "../../../controllers/safety/risk/placement.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { type Risk } from "../../../controllers/safety/risk_decision.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { comparable } from "../../../talos/config/adoption/compare.ts";
import { editsBetween, locationOf } from "../../../talos/config/adoption/edits.ts";
import { whyNoPatch } from "../../../talos/config/adoption/findings.ts";
import { encodeConfig, loadConfig } from "../../../talos/config/config_load.ts";
import { parseDocuments } from "../../../talos/config/documents.ts";
import { rebootingChanges } from "../../../talos/config/effects/config_change.ts";
import {
  changedSettings,
  needsExplicitReboot,
  needsRebootByServer,
} from "../../../talos/config/effects/settings.ts";
import { listUntestedWarnings } from "../../../talos/config/effects/warnings.ts";
import { applyPatches } from "../../../talos/config/patch/patch.ts";
import { firewallChangeOf } from "../../../controllers/safety/config_risk/firewall_change.ts";
import { type Network, readNetwork } from "../../../controllers/safety/network/description.ts";
import {
  UNCHECKED_FIREWALL,
  UNKNOWN_CNI,
} from "../../../controllers/safety/config_risk/network_rules.ts";
import { checkPorts } from "../../../controllers/safety/risk/restricted_ports.ts";
import { readPlacementWithStrategies } from "../../../controllers/safety/evidence/shared_placement.ts";

/** A node with the configuration that it would get. */
export interface PatchedNode extends LiveNode {
  /** The running configuration if the patches cannot be applied. */
  readonly wanted: string;
  readonly errors: readonly CheckLine[];
}

function errorsOf(config: string, { talosVersion }: LiveNode): string[] {
  // An installed node needs no install section, which the mode `metal` requires.
  return validateConfig(config, { talosVersion, mode: "cloud" })
    .filter(({ severity }) => severity === "error")
    .map(({ path, message }) => path ? `${path}: ${message}` : message);
}

/** Talos's message for unknown keys quotes their values, which may be misplaced secrets. */
function invalid(message: string): CheckLine[] {
  const [first, ...quoted] = message.split("\n");
  const isExcerpt = /unknown keys found/.test(first ?? "");
  const keys = quoted.flatMap((line) => /^[\s-]*([\w.-]+):(?: |$)/.exec(line)?.[1] ?? []);
  return linesOf(
    "serious",
    "InvalidConfigPatch",
    isExcerpt ? `${first} ${keys.join(" > ")}` : message,
  );
}

/** Merges the patches as `talosctl patch machineconfig` does. */
export function withProposedPatches(
  node: LiveNode,
  patches: readonly ProposedPatch[],
): PatchedNode {
  const unchanged = (errors: readonly CheckLine[]): PatchedNode => ({
    ...node,
    wanted: node.config,
    errors,
  });
  const unread = whyConfigUnread(node);
  if (unread !== undefined) {
    return unchanged([notChecked("the configuration's diff and risks", unread)]);
  }
  let wanted = node.config;
  for (const { file, text } of patches.filter(({ role }) => (role ?? node.role) === node.role)) {
    try {
      wanted = encodeConfig(loadConfig(applyPatches(wanted, [text])));
    } catch (error) {
      if (codeOf(error) !== "invalidArgument") throw error;
      return unchanged(invalid(`${file}: ${formatError(error)}`));
    }
  }
  if (wanted === encodeConfig(loadConfig(node.config))) return unchanged([]);
  const errors = new Set(errorsOf(wanted, node)).difference(new Set(errorsOf(node.config, node)));
  return errors.size > 0
    ? unchanged([...errors].flatMap(invalid))
    : { ...node, wanted, errors: [] };
}

type Summarized = PatchedNode & Readonly<Record<"before" | "after", ConfigSummary>>;

function findShared({ before, after }: Summarized, others: readonly Summarized[]): SharedValue[] {
  return after.uniqueValues.filter((value) => !before.uniqueValues.includes(value)).flatMap(
    (value) => {
      const { length: holders } = others.filter((other) =>
        holdsValue(value, other.after.uniqueValues, other.addresses)
      );
      return holders > 0 ? { value, holders } : [];
    },
  );
}

function findRisks(
  node: Summarized,
  all: readonly Summarized[],
  network: Network | undefined,
): Risk[] {
  const { before, after, nodename, domainname, addresses, links } = node;
  const others = all.filter((other) => other !== node);
  const name = nodeNameOf(after.naming);
  const isNew = Boolean(name) && name !== nodename;
  const isTaken = others.some((other) =>
    [other.nodename, nodeNameOf(other.after.naming)].includes(name)
  );
  return [
    ...findConfigRisks({
      wanted: after,
      applied: before,
      volumes: { applied: before.volumes, actual: actualVolumesOf(node) },
      controlPlanes: all.filter(({ role }) => role === "controlplane").map((each) => each.before),
      peers: others.map((other) => ({
        isControlPlane: other.role === "controlplane",
        addresses: other.addresses.map(ipOf),
      })),
      network,
      node: { name: nodename, domain: domainname, addresses },
      takenName: isNew && isTaken ? name : undefined,
      shared: findShared(node, others),
      isUnsigned: node.isUnsigned,
    }),
    ...findVirtualIpRisks(after.redacted, before.redacted, links),
  ].filter(({ reason }) => reason.code !== RiskReason.FirewallBlocksServer.code || hasServer(node));
}

function hasServer({ links }: LiveNode): boolean {
  return links.some(({ name }) => name === "siderolink");
}

function describeEffect(
  { config, wanted, talosVersion }: PatchedNode,
  risks: readonly Risk[],
): CheckLine[] {
  const changes = changedSettings(config, wanted);
  const subject = `the change of ${changes.map(({ id }) => id).join(", ") || "the configuration"}`;
  const running = parseDocuments(encodeConfig(loadConfig(config)));
  const rebootsItself = !needsExplicitReboot(talosVersion) &&
    rebootingChanges({ documents: running }, { documents: parseDocuments(wanted) }).length > 0;
  if (rebootsItself) {
    return linesOf("warning", "RebootRequired", `Talos reboots the node for ${subject}`);
  }
  if (needsRebootByServer(changes, talosVersion) || nodeChangeOf(risks) === "identity") {
    return linesOf(
      "warning",
      "RebootRequired",
      `${subject} needs a reboot, which Talos does not start by itself`,
    );
  }
  if (changes.some(({ effect }) => effect.isRebootUnknown)) {
    return [notChecked(`whether Talos accepts ${subject} without a reboot`, NEEDS_NEWER_BATUTA)];
  }
  return [
    ...linesOf("info", "NoReboot", `Talos accepts ${subject} without a reboot`),
    ...listUntestedWarnings(changes).flatMap((message) =>
      linesOf("warning", "DelayedEffect", message)
    ),
  ];
}

/** The risk checks assume that these fields stay, because a server refuses such a patch. */
function checkIdentity({ config, wanted }: PatchedNode): CheckLine[] {
  const edits = editsBetween(...comparable(loadConfig(config), loadConfig(wanted))).filter(
    whyNoPatch,
  );
  return edits.map((edit) =>
    notChecked(
      locationOf(edit),
      "a change of the cluster's identity or keys can cut nodes off, and has no risk check",
    )
  );
}

async function checkPlacement(
  nodes: readonly Summarized[],
  { list }: LiveCluster,
): Promise<CheckLine[]> {
  const changes = nodes.flatMap(({ name, nodename, before, after }) => {
    const change = schedulingChangeOf(before.scheduling, after.scheduling);
    return change ? { ...change, machine: name, node: nodename } : [];
  });
  if (changes.length === 0) return [];
  return findPlacementRisks(changes, await readPlacementWithStrategies(list)).map((
    { risk, machines },
  ) => ({
    ...lineOfRisk(risk),
    nodes: machines,
  }));
}

async function checkFirewalls(
  nodes: readonly Summarized[],
  { list }: LiveCluster,
): Promise<CheckLine[]> {
  const changes = nodes.flatMap(({ name, nodename, addresses, before, after }) => {
    const change = firewallChangeOf(before.firewall, after.firewall);
    return change ? { ...change, machine: name, node: nodename, addresses } : [];
  });
  if (changes.length === 0) return [];
  const { risks, bypass, cni } = await checkPorts(changes, list);
  const isUnchecked = cni === "" &&
    nodes.every(({ before }) => before.flannelPort === undefined || !before.isControlPlane);
  return [
    ...risks.map(({ risk, machines }) => ({ ...lineOfRisk(risk), nodes: machines })),
    ...bypass ? linesOf("warning", "FirewallBypassed", bypass) : [],
    ...isUnchecked ? [notChecked(UNCHECKED_FIREWALL, UNKNOWN_CNI)] : [],
  ];
}

export async function reportPatches(
  nodes: readonly PatchedNode[],
  cluster: LiveCluster,
): Promise<CheckLine[]> {
  const all = nodes.map((node) => ({
    ...node,
    before: summaryOfText(node.config),
    after: summaryOfText(node.wanted),
  }));
  let network: Network | undefined;
  const unread = await attemptCheck("the CNI's settings", async () => {
    if (all.some(({ wanted, config }) => wanted !== config)) {
      network = await readNetwork(cluster.list);
    }
    return [];
  });
  return [
    ...unread,
    ...onEachNode(all.filter(({ errors }) => errors.length === 0), (node) => {
      if (node.wanted === node.config) {
        return linesOf("info", "NoChange", "the patches change nothing");
      }
      const risks = findRisks(node, all, network);
      return [...risks.map(lineOfRisk), ...checkIdentity(node), ...describeEffect(node, risks)];
    }),
    ...await attemptCheck("whether the workloads still fit", () => checkPlacement(all, cluster)),
    ...await attemptCheck("which ports the firewall restricts", () => checkFirewalls(all, cluster)),
  ];
}
