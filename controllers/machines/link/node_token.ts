// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Assigns a node token to every machine whose Talos version can store one.
 *
 * The token is saved in the state before it is written to the machine, so a lost response never
 * leaves a machine with a token that the server does not know.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, first, many, one } from "../../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  ANNOTATION_RECLAIMED_WITHOUT_NODE_TOKEN,
  LABEL_CACHED_MACHINE,
} from "../../../resources/labels.ts";
import { Link, NodeUniqueToken } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { TalosLinkStatus } from "../../../resources/talos_cache/network.ts";
import { TalosVersion } from "../../../resources/talos_cache/runtime.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import { fingerprintOf, physicalMacAddresses } from "./hardware.ts";
import { FIRST_MINOR_WITH } from "../../../resources/talos/minors.ts";

const INPUTS = {
  link: one(Link),
  current: one(NodeUniqueToken),
  /** Shows whether the cached resources are complete and from the current boot. */
  session: one(TalosSessionStatus),
  version: first(many(TalosVersion, LABEL_CACHED_MACHINE)),
  links: many(TalosLinkStatus, LABEL_CACHED_MACHINE),
};

/** The inputs of the decision, besides the machine. */
export type NodeTokenFacts = FactsOf<typeof INPUTS>;

/** The action that generates a node token for the hardware with this fingerprint. */
export interface NewNodeToken {
  readonly fingerprint: string;
}

/** The external dependencies of the node token controller. */
export interface NodeTokenPort {
  /** Generates a random token. */
  readonly newToken: () => string;
  /** Counts an assignment: a machine's first token, or a replacement for a lost token. */
  readonly onTokenAssigned: (kind: "first" | "replacement") => void;
}

export function nodeTokenController({ newToken, onTokenAssigned }: NodeTokenPort): Controller {
  return defineController({
    name: "link.NodeTokenController",
    primary: Machine,
    inputs: INPUTS,
    output: NodeUniqueToken,
    plan: planNodeToken,
    act: (_machine, { fingerprint }, { facts }) => {
      onTokenAssigned(facts.current === undefined ? "first" : "replacement");
      return Promise.resolve({ token: tokenValue(fingerprint, newToken()) });
    },
  });
}

/** Decides whether the machine keeps its token or needs a new one. */
export function planNodeToken(
  _machine: Resource<typeof Machine>,
  { link, current, session, version, links }: NodeTokenFacts,
): Plan<typeof NodeUniqueToken, NewNodeToken> {
  if (link === undefined) return wait(ClusterReason.WaitingForDependency("the machine's Link"));
  const key = link.spec.nodePublicKey;
  if (current !== undefined && !isTokenLost(current, link)) {
    return { kind: "write", spec: current.spec };
  }
  const isComplete = session?.spec.connected === true &&
    session.spec.boot === key;
  // A fingerprint of an incomplete list of interfaces would not match the machine later.
  if (!isComplete || version === undefined) {
    return wait(MachineReason.WaitingForMachineData("Talos version and network interfaces"));
  }
  if (talosMinor(version.spec.version) < FIRST_MINOR_WITH.nodeToken) {
    return { kind: "destroy", reason: `Talos ${version.spec.version} keeps no node token` };
  }
  return {
    kind: "write",
    spec: { boot: key },
    action: { fingerprint: fingerprintOf(physicalMacAddresses(links.map(({ spec }) => spec))) },
  };
}

/**
 * Whether the machine lost its token: it rejoined with another WireGuard key and without the token.
 */
function isTokenLost(
  token: Resource<typeof NodeUniqueToken>,
  link: Resource<typeof Link>,
): boolean {
  const reclaimedBy = link.metadata.annotations[ANNOTATION_RECLAIMED_WITHOUT_NODE_TOKEN];
  return reclaimedBy === link.spec.nodePublicKey &&
    token.spec.boot !== reclaimedBy;
}

function tokenValue(fingerprint: string, token: string): string {
  return JSON.stringify({ Fingerprint: fingerprint, Token: token });
}
