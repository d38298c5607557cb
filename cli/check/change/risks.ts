// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the server's risk checks on the changed configurations. @module */

import { findConfigRisks } from "../../../controllers/safety/config_risk/config_risks.ts";
import type { Peer } from "../../../controllers/safety/config_risk/firewall.ts";
import { firewallChangeOf } from "../../../controllers/safety/config_risk/firewall_change.ts";
import { ipOf } from "../../../controllers/safety/config_risk/node_addresses.ts";
import { nodeNameOf } from "../../../controllers/safety/config_risk/node_name.ts";
import { schedulingChangeOf } from "../../../controllers/safety/config_risk/scheduling.ts";
import type { ConfigSummary } from "../../../controllers/safety/config_risk/summary.ts";
import { addressValueOf } from "../../../controllers/safety/config_risk/unique_values.ts";
import { risksOnTalos } from "../../../controllers/safety/config_risk/unknown_talos.ts";
import { findVirtualIpRisks } from "../../../controllers/safety/config_risk/virtual_ips.ts";
import { assumedVolumesOf } from "../../../controllers/safety/config_risk/volume_record.ts";
import { readPlacementWithStrategies } from "../../../controllers/safety/evidence/shared_placement.ts";
import { type Network, readNetwork } from "../../../controllers/safety/network/description.ts";
import {
  UNCHECKED_FIREWALL,
  UNKNOWN_CNI,
} from "../../../controllers/safety/config_risk/network_rules.ts";
import { findPlacementRisks } from "../../../controllers/safety/risk/placement.ts";
import { checkPorts } from "../../../controllers/safety/risk/restricted_ports.ts";
import type { Risk } from "../../../controllers/safety/risk_decision.ts";
import { subnetContains } from "../../../lib/lang/ip.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import type { LiveCluster } from "../live_cluster.ts";
import { actualVolumesOf, summaryOfText } from "../node_config.ts";
import {
  attemptCheck,
  type CheckLine,
  lineOfRisk,
  linesOf,
  notChecked,
  onEachNode,
} from "../report.ts";
import { uncheckedOn } from "../unknown_talos.ts";
import { type ChangedNode, newestTalosOf } from "./changed_node.ts";
import { describeEffects } from "./effects.ts";

type Summarized = ChangedNode & Readonly<Record<"before" | "after", ConfigSummary>>;
type Lister = LiveCluster["list"];

/** What each node is compared with, indexed so that the work for one does not grow with the cluster. */
interface Members {
  readonly controlPlanes: readonly Summarized[];
  readonly firstOfRole: ReadonlyMap<string, Summarized>;
  /** Two of each group of nodes that no firewall tells apart. */
  readonly peers: readonly (Peer & { readonly node: Summarized })[];
  readonly byName: ReadonlyMap<string, ReadonlySet<Summarized>>;
  readonly byValue: ReadonlyMap<string, ReadonlySet<Summarized>>;
}

function indexBy(all: readonly Summarized[], keysOf: (node: Summarized) => readonly string[]) {
  const index = new Map<string, Set<Summarized>>();
  for (const node of all) {
    for (const key of keysOf(node)) index.getOrInsertComputed(key, () => new Set()).add(node);
  }
  return index;
}

function membersOf(all: readonly Summarized[]): Members {
  const running = all.filter(({ isNew }) => !isNew);
  const subnets = [
    ...new Set(
      all.flatMap(({ before, after }) => [...before.firewall.rules, ...after.firewall.rules])
        .flatMap(({ subnets, exceptions }) => [...subnets, ...exceptions]),
    ),
  ];
  const peers = all.map((node) => (
    { node, isControlPlane: node.role === "controlplane", addresses: node.addresses.map(ipOf) }
  ));
  const groups = Map.groupBy(peers, ({ isControlPlane, addresses }) =>
    JSON.stringify([
      isControlPlane,
      addresses.map((ip) => subnets.filter((subnet) => subnetContains(subnet, ip))),
    ]));
  return {
    controlPlanes: running.filter(({ role }) => role === "controlplane"),
    firstOfRole: new Map(running.toReversed().map((node) => [node.role, node])),
    peers: [...groups.values()].flatMap((group) => group.slice(0, 2)),
    byName: indexBy(all, ({ nodename, after }) => [nodename, nodeNameOf(after.naming) ?? ""]),
    byValue: indexBy(all, (node) => [
      ...node.after.uniqueValues,
      ...node.live?.addresses.map(addressValueOf) ?? [],
    ]),
  };
}

function findRisks(node: Summarized, members: Members, network: Network | undefined): Risk[] {
  const { before, after, nodename, domainname, addresses, links, live, isNew } = node;
  const countOthers = (holders: ReadonlySet<Summarized> = new Set()) =>
    holders.size - Number(holders.has(node));
  const name = nodeNameOf(after.naming);
  const isTaken = name && name !== nodename && countOthers(members.byName.get(name)) > 0;
  const actual = live ? actualVolumesOf(live) : assumedVolumesOf(before.volumes, false);
  const hasServer = links.some((link) => link.name === "siderolink");
  return [
    ...findConfigRisks({
      wanted: after,
      applied: isNew ? members.firstOfRole.get(node.role)?.before : before,
      volumes: isNew ? undefined : { applied: before.volumes, actual },
      controlPlanes: members.controlPlanes.map((each) => each.before),
      peers: members.peers.filter((peer) => peer.node !== node),
      network,
      node: { name: nodename, domain: domainname, addresses },
      talosVersion: newestTalosOf(node),
      reported: live && {
        platform: live.platform ?? "",
        cmdline: live.cmdline ?? "",
        addresses,
        addressSpecs: live.addressSpecs,
      },
      takenName: isTaken ? name : undefined,
      shared: after.uniqueValues.filter((value) => isNew || !before.uniqueValues.includes(value))
        .map((value) => ({ value, holders: countOthers(members.byValue.get(value)) }))
        .filter(({ holders }) => holders > 0),
      isUnsigned: node.isUnsigned,
    }),
    ...findVirtualIpRisks(after.redacted, before.redacted, links),
  ].filter(({ reason }) => reason.code !== RiskReason.FirewallBlocksServer.code || hasServer);
}

/** The server's advice for these names its own kinds of patches. */
const OWN_VALUE_CODES: readonly string[] = [
  RiskReason.HostnameNotUnique.code,
  RiskReason.AddressNotUnique.code,
];

function lineOfConfigRisk(risk: Risk): CheckLine {
  const advice = OWN_VALUE_CODES.includes(risk.reason.code)
    ? 'give each node its own value; "--config FILE" previews a single node'
    : risk.advice;
  return lineOfRisk({ ...risk, advice });
}

async function checkPlacement(nodes: readonly Summarized[], list: Lister): Promise<CheckLine[]> {
  const changes = nodes.flatMap(({ name, nodename, before, after }) => {
    const change = schedulingChangeOf(before.scheduling, after.scheduling);
    return change ? { ...change, machine: name, node: nodename } : [];
  });
  if (changes.length === 0) return [];
  const lines = await attemptCheck(
    "whether the workloads still fit",
    async () =>
      findPlacementRisks(changes, await readPlacementWithStrategies(list))
        .map(({ risk, machines }) => ({ ...lineOfRisk(risk), nodes: machines })),
  );
  // A server does not wait for this check either.
  const isOptional = changes.every(({ onlyAddsLabels }) => onlyAddsLabels);
  return lines.filter(({ status }) => !isOptional || status !== "notChecked");
}

async function checkFirewalls(nodes: readonly Summarized[], list: Lister): Promise<CheckLine[]> {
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

/** @param list Absent without a cluster. */
export async function reportRisks(
  nodes: readonly ChangedNode[],
  list: Lister | undefined,
): Promise<CheckLine[]> {
  const isChanged = ({ config, wanted, isNew }: ChangedNode) => isNew || wanted !== config;
  if (!nodes.some(isChanged)) return [];
  const all = nodes.map((node) => {
    const before = summaryOfText(node.config);
    const after = node.wanted === node.config ? before : summaryOfText(node.wanted);
    return { ...node, before, after };
  });
  const members = membersOf(all);
  let network: Network | undefined;
  const unread = await attemptCheck("the CNI's settings", async () => {
    network = list && await readNetwork(list);
    return [];
  });
  return [
    ...unread,
    ...onEachNode(all.filter(isChanged), (node) => {
      const talos = newestTalosOf(node);
      const risks = risksOnTalos(findRisks(node, members, network), talos);
      return [
        ...risks.map(lineOfConfigRisk),
        ...node.isNew
          ? uncheckedOn(talos, "the validation and risks of the file")
          : describeEffects(node, risks),
      ];
    }),
    ...list === undefined ? [] : [
      ...await checkPlacement(all, list),
      ...await attemptCheck("which ports the firewall restricts", () => checkFirewalls(all, list)),
    ],
  ];
}
