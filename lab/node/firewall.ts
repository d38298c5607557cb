// SPDX-License-Identifier: AGPL-3.0-or-later

/** Talos's ingress firewall as nftables rules. Real nodes have only IPv4. @module */

import { asText, asTree, asTrees, type Tree } from "../../adapters/kubernetes/objects.ts";
import { type Documents, ofKind, POD_SUBNET, SERVICE_SUBNET, setting, texts } from "./settings.ts";

/** The address at which pods reach the host's DNS cache. */
export const HOST_DNS = "169.254.116.108";

const CLUSTER = `{ ${POD_SUBNET}, ${SERVICE_SUBNET} }`;

/** A script for `nft` that replaces the whole table in one transaction. */
export function firewallRules(documents: Documents): string {
  const isBlocking = setting(documents, "NetworkDefaultActionConfig.ingress") === "block";
  const rules = ofKind(documents, "NetworkRuleConfig").flatMap((rule) => rulesOf(rule, isBlocking));
  const reset = "add table ip talos\ndelete table ip talos";
  if (!isBlocking && rules.length === 0) return reset;
  const ifBlocking = (...lines: string[]): string => isBlocking ? lines.join("\n") : "";
  const exemptions = ifBlocking(
    "ip protocol icmp limit rate 5/second accept",
    `ip saddr ${CLUSTER} ip daddr ${HOST_DNS} th dport 53 accept`,
    `ip saddr ${CLUSTER} ip daddr ${CLUSTER} accept`,
  );
  // The second chain runs before destination NAT, so it also covers NodePorts.
  return `${reset}
table ip talos {
  chain ingress {
    type filter hook input priority -140; policy ${isBlocking ? "drop" : "accept"}
    iifname lo accept
    ct state established,related accept
    ct state invalid drop
    ${exemptions}
    ${rules.join("\n")}
  }
  chain prerouting {
    type filter hook prerouting priority -110
    iifname lo accept
    fib daddr type != local accept
    ip daddr { ${POD_SUBNET}, ${HOST_DNS} } accept
    ct state != new accept
    ${rules.join("\n")}
    ${ifBlocking("ip protocol { tcp, udp } drop")}
  }
}`;
}

/** With the default action "accept", a rule drops the sources that it does not list. */
function rulesOf({ portSelector, ingress }: Tree, isBlocking: boolean): string[] {
  const { protocol, ports } = asTree(portSelector);
  const port = `meta l4proto ${protocol} th dport { ${texts(ports).join(", ")} }`;
  const listed = (field: string): string[] =>
    asTrees(ingress).map((source) => asText(source[field])).filter((each) => each.includes("."));
  const outside = (field: string): string =>
    listed(field).map((subnet) => `ip saddr != ${subnet}`).join(" ");
  return isBlocking
    ? listed("subnet").map((subnet) => `${port} ip saddr ${subnet} ${outside("except")} accept`)
    : [outside("subnet"), ...listed("except").map((subnet) => `ip saddr ${subnet}`)]
      .map((sources) => `${port} ${sources} drop`);
}
