// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the VIPs that Talos accepts and never announces, because their link does not exist. @module */

import { type Labelled, lookup, type ReaderOf } from "../../../lib/cosi/inputs.ts";
import { LABEL_CACHED_MACHINE } from "../../../resources/labels.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { TalosLinkStatus } from "../../../resources/talos_cache/network.ts";
import { pick, pickList, pickText } from "../../../talos/config/validate/checks.ts";
import { documentsOf } from "../../config/config_text.ts";
import type { Risk } from "../risk_decision.ts";
import { type Documents, isHidden, mainValueOf } from "./fields.ts";
import type { ConfigSummary } from "./summary.ts";

/** The types that {@linkcode readVirtualIpRisks} reads. */
export const LINK_SOURCES = lookup(TalosLinkStatus);

/** The documents that create a link, or give one a name. */
const CREATES_LINK =
  /^(?:Bond|Bridge|DummyLink|LinkAlias|MacVLAN|VLAN|VRF|VXLAN|Veth|Wireguard)Config$/;
const VIRTUAL_FIELDS = ["bond", "bridge", "dummy", "wireguard"];

/** The VIPs whose link must exist already, each as its address and the name of the link. */
function virtualIpsOf(documents: Documents): [ip: string, link: string][] {
  const devices = pickList(mainValueOf(documents, "machine.network"), "interfaces");
  const created = [
    ...documents.filter(({ kind }) => CREATES_LINK.test(kind))
      .map(({ value }) => pickText(value, "name")),
    ...devices.filter((device) => VIRTUAL_FIELDS.some((field) => pick(device, field)))
      .map((device) => pickText(device, "interface")),
  ];
  // An alias may be a pattern, and a VLAN of the old format is named after its parent.
  const isCreated = (link: string): boolean =>
    created.some((name) => name === link || name === link.replace(/\d+$/, "%d")) ||
    /\.\d+$/.test(link) && devices.some((device) => pickList(device, "vlans").length > 0);
  const all = [
    ...documents.filter(({ kind }) => kind.endsWith("VIPConfig"))
      .map(({ value }): [string, string] => [pickText(value, "name"), pickText(value, "link")]),
    ...devices.flatMap((device) =>
      [device, ...pickList(device, "vlans")]
        .map((each): [string, string] => [pickText(each, "vip.ip"), pickText(device, "interface")])
    ),
  ];
  return all.filter(([ip, link]) => ip && link && !isHidden(link) && !isCreated(link));
}

/** Reports the new VIPs whose link is none of `links`. A machine without links has not reported. */
export function findVirtualIpRisks(
  wanted: string,
  applied: string,
  links: readonly { readonly name: string; readonly otherNames: readonly string[] }[],
): Risk[] {
  const names = links.flatMap(({ name, otherNames }) => [name, ...otherNames]);
  const known = virtualIpsOf(documentsOf(applied) ?? []).map(String);
  return virtualIpsOf(documentsOf(wanted) ?? [])
    .filter((vip) => names.length > 0 && !names.includes(vip[1]) && !known.includes(String(vip)))
    .map(([ip, link]) => ({
      reason: RiskReason.VirtualIpWithoutLink(
        `the VIP ${ip} is on the link ${link}, which the machine does not have: it never answers`,
      ),
      advice: `use one of the machine's links (${links.map(({ name }) => name).join(", ")})`,
      isCertain: false,
      change: `${ip} ${link}`,
    }));
}

/** Compares the VIPs of a configuration with the links that a machine has reported. */
export async function readVirtualIpRisks(
  { metadata: { id } }: Labelled,
  wanted: ConfigSummary,
  applied: string,
  reader: ReaderOf<{ links: typeof LINK_SOURCES }>,
): Promise<Risk[]> {
  if (wanted.addressing.virtualIps.length === 0) return [];
  const copies = await reader.list(TalosLinkStatus, { labels: { [LABEL_CACHED_MACHINE]: id } });
  const links = copies.map(({ metadata, spec }) => ({
    name: metadata.id.slice(id.length + 1),
    otherNames: [spec.alias, ...spec.altNames],
  }));
  return findVirtualIpRisks(wanted.redacted, applied, links);
}
