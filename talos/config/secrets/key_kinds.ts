// SPDX-License-Identifier: AGPL-3.0-or-later

/** Which kind of key a new CA gets. @module */

import { type Contract, since } from "../contract.ts";
import type { KeyKind } from "./keys.ts";

/** The kind of the etcd, Kubernetes and aggregator CAs that Talos generates for a contract. */
export function ecdsaKindOf(contract: Contract): KeyKind {
  return since(contract, 15) ? "ecdsa-p384" : "ecdsa-p256";
}

/** The kind of the Talos CA that Talos generates for a contract. */
export function talosCaKindOf(contract: Contract): KeyKind {
  return since(contract, 15) ? "ecdsa-p384" : "ed25519";
}

/**
 * The kind of the CA that replaces another, as `talosctl rotate-ca` chooses it. A Kubernetes CA
 * also stays on P-384 under an older contract.
 */
export function rotatedKindOf(name: "os" | "k8s", current: KeyKind, contract: Contract): KeyKind {
  if (name === "os") return current === "ed25519" ? talosCaKindOf(contract) : current;
  return current === "ecdsa-p384" ? current : ecdsaKindOf(contract);
}
