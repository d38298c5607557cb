// SPDX-License-Identifier: AGPL-3.0-or-later

/** The findings that only a run has, because `batuta check` changes nothing. @module */

import { admits, type Firewall } from "../../controllers/safety/config_risk/firewall.ts";
import { ipOf } from "../../controllers/safety/config_risk/node_addresses.ts";
import { CheckReason } from "../../resources/reasons/check.ts";
import { configFacts } from "../../talos/config/documents.ts";
import { TALOS_API_PORT } from "../../talos/target.ts";
import { identityOf } from "../check/change/identity.ts";
import { summaryOfText } from "../check/node_config.ts";
import { type CheckLine, lineOfReason } from "../check/report.ts";
import type { PlannedNode } from "./versions.ts";
import type { Inspection } from "./ports.ts";

/** A serious finding. */
export interface Refusal extends CheckLine {
  /** No option accepts it. */
  readonly isFinal: boolean;
}

function refusal(reason: Parameters<typeof lineOfReason>[1], isFinal: boolean): Refusal[] {
  return [{ ...lineOfReason("serious", reason), isFinal }];
}

/** A node whose server is gone for good may get a file that does not name it. */
function findServer({ running, wanted, links, live }: PlannedNode): Refusal[] {
  const joins = (documents: typeof running) => Boolean(configFacts(documents).sideroLinkApiUrl);
  const hasTunnel = links.some(({ name }) => name.startsWith("siderolink")) ||
    /(?:^|\s)siderolink\.api=/.test(live?.cmdline ?? "");
  if (!joins(running) && !joins(wanted) && !hasTunnel) return [];
  const message = joins(running) || hasTunnel
    ? "a server manages the node, through SideroLink"
    : "the file has a SideroLinkConfig, which hands the node to a server";
  return refusal(CheckReason.ManagedByServer(message), joins(wanted));
}

/** Accepted CAs and the endpoint may change, and a new encryption key has its own risk check. */
function findIdentityChanges({ config, text }: PlannedNode): Refusal[] {
  const [before, after] = [identityOf(config), identityOf(text)];
  const isReplaced = (part: "generated" | "chosen", name: string): boolean =>
    before[part].get(name) !== after[part].get(name) &&
    (after[part].has(name) || !name.includes("encryption key"));
  const names = [
    ...before.generated.keys().filter((name) => isReplaced("generated", name)),
    ...["machine.type", "the cluster's name"].filter((name) => isReplaced("chosen", name)),
  ];
  if (names.length === 0) return [];
  const message = `the file changes ${
    names.join(", ")
  }, which can cut the node off from its cluster`;
  const isFinal = names.some((name) => name.endsWith(" CA") || name === "machine.type");
  return refusal(CheckReason.IdentityChanged(message), isFinal);
}

/** Without the caller's address, any source that a rule names may be it. */
function isAdmitted(firewall: Firewall, caller: string | undefined): boolean {
  const sources = caller === undefined
    ? ["192.0.2.1", ...firewall.rules.flatMap(({ subnets }) => subnets.map(ipOf))]
    : [caller];
  return sources.some((each) => admits(firewall, { protocol: "tcp", port: TALOS_API_PORT }, each));
}

/** Address translation can hide the true caller, so these can be accepted. Try mode then decides. */
async function findCutOff(node: PlannedNode, { findCaller }: Inspection): Promise<Refusal[]> {
  const [before, after] = [summaryOfText(node.config), summaryOfText(node.text)];
  const cutOff = (cause: string) =>
    refusal(CheckReason.TalosApiCutOff(`${cause}, so try mode would roll the change back`), false);
  const has = ({ addressing }: typeof before) =>
    addressing.statics.map(ipOf).includes(node.address);
  if (has(before) && !has(after) && after.addressing.statics.length > 0) {
    return cutOff(`the file removes the address ${node.address}, at which the node is called`);
  }
  if (JSON.stringify(before.firewall) === JSON.stringify(after.firewall)) return [];
  const caller = await findCaller?.(node);
  return isAdmitted(before.firewall, caller) && !isAdmitted(after.firewall, caller)
    ? cutOff(`the firewall blocks ${TALOS_API_PORT}/tcp for ${caller ?? "everybody"}`)
    : [];
}

/** @param isLoadable Whether the node's file has passed the validation. */
export async function listRefusals(
  node: PlannedNode,
  inspection: Inspection,
  isLoadable: boolean,
): Promise<Refusal[]> {
  const isCompared = isLoadable && node.text !== node.config;
  return [
    ...findServer(node),
    ...isCompared ? [...findIdentityChanges(node), ...await findCutOff(node, inspection)] : [],
  ];
}
