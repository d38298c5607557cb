// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the addresses and IDs that a machine would share with another member. @module */

import type { Labelled } from "../../../lib/cosi/inputs.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { canonicalAddress, subnetContains } from "../../../lib/lang/ip.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import type { ConfigDocument } from "../../../talos/config/documents.ts";
import { pick, pickList, pickText } from "../../../talos/config/validate/checks.ts";
import { documentsOf } from "../../config/config_text.ts";
import type { Risk } from "../risk_decision.ts";
import { isHidden, mainValueOf, textsOf } from "./fields.ts";
import type { NodeReader } from "./node_facts.ts";

/** Machines share these on purpose. */
const LOCAL_SUBNETS = ["127.0.0.0/8", "169.254.0.0/16", "fe80::/10"];

/** A value that another member has. */
export interface SharedValue {
  /** As {@linkcode uniqueValuesOf} names it. */
  readonly value: string;
  /** The number of other members whose configuration has it. With none, one only reports it. */
  readonly holders: number;
}

/** Names an address as a unique value. */
export function addressValueOf(prefix: string): string {
  const ip = prefix.replace(/\/.*/, "");
  return `the address ${canonicalAddress(ip) ?? ip}`;
}

/** The values that identify a machine in its network. An anycast address on `lo` or a dummy link does not. */
export function uniqueValuesOf(documents: readonly ConfigDocument[]): string[] {
  const devices = pickList(mainValueOf(documents, "machine.network"), "interfaces")
    .filter((device) => pick(device, "interface") !== "lo" && !pick(device, "dummy"))
    .flatMap((device) => [device, ...pickList(device, "vlans")]);
  const links = documents.filter(({ kind, name }) => kind !== "DummyLinkConfig" && name !== "lo")
    .map(({ value }) => value);
  const shown = (values: unknown[]) => textsOf(values).filter((text) => !isHidden(text));
  const field = (name: string) => shown(links.map((link) => pickText(link, name).toLowerCase()));
  const addresses = shown([
    ...devices.flatMap((device) => [...pickList(device, "addresses"), pickText(device, "cidr")]),
    ...links.flatMap((link) => pickList(link, "addresses")).map((each) =>
      pickText(each, "address")
    ),
  ]).filter((prefix) =>
    !LOCAL_SUBNETS.some((subnet) => subnetContains(subnet, prefix.replace(/\/.*/, "")))
  );
  return [
    ...addresses.map(addressValueOf),
    ...field("hardwareAddr").map((mac) => `the MAC address ${mac}`),
    ...field("routerID").map((id) => `the BGP router ID ${id}`),
  ];
}

/** Whether a machine has a value in its configuration, or among its reported addresses. */
export function holdsValue(
  value: string,
  configured: readonly string[],
  reported: readonly string[],
): boolean {
  return configured.includes(value) ||
    reported.some((prefix) => value === `the address ${prefix.split("/")[0]}`);
}

/** Every machine of a rollout reads the values of all others. */
const BY_DATA = new WeakMap<Uint8Array, readonly string[]>();

/** Finds those of some values that another member has or gets. A leaving member hands its values on. */
export async function findSharedValues(
  { metadata: { id, labels } }: Labelled,
  values: readonly string[],
  reader: NodeReader,
): Promise<SharedValue[]> {
  if (values.length === 0) return [];
  const ofCluster = { labels: { [LABEL_CLUSTER]: labels[LABEL_CLUSTER] ?? "" } };
  const holders = new Map<string, number>();
  for (const { metadata, spec: { data } } of await reader.list(ClusterMachineConfig, ofCluster)) {
    if (metadata.id === id) continue;
    if (!BY_DATA.has(data)) await longLoops.pause();
    const own = BY_DATA.get(data) ??
      uniqueValuesOf(documentsOf(new TextDecoder().decode(data)) ?? []);
    BY_DATA.set(data, own);
    const reported = (await reader.find(MachineStatus, metadata.id))?.spec.network?.addresses ?? [];
    const shared = values.filter((value) => holdsValue(value, own, reported));
    const member = shared.length > 0 ? await reader.find(MachineSetNode, metadata.id) : undefined;
    for (const value of member?.metadata.phase === "running" ? shared : []) {
      holders.set(value, (holders.get(value) ?? 0) + Number(own.includes(value)));
    }
  }
  return [...holders].map(([value, holders]) => ({ value, holders }));
}

/** Separate networks may use the same value, and the successor of a dead machine may take its values. */
export function sharedValueRisk({ value }: SharedValue): Risk {
  return {
    reason: RiskReason.AddressNotUnique(
      `several machines would have ${value}, and they lose their connections if they share a network`,
    ),
    advice: "limit the patch to one machine, or take the address from an address pool",
    isCertain: false,
    change: value,
  };
}
