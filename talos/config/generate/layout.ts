// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Where a configuration has the cluster's identity and secrets. Talos has a document for each, and
 * still accepts the v1alpha1 fields, so a running cluster can have any mixture. No patch may move
 * them.
 *
 * @module
 */

import { type ConfigModel, encodeConfig, loadConfig } from "../config_load.ts";
import { type Contract, contractOf } from "../contract.ts";
import { type Draft, draftOf, put, read, take } from "../convert/draft.ts";
import { documentType, MAIN_KIND } from "../schema/schema.ts";
import { pick, pickList } from "../validate/checks.ts";

/** The kinds that a configuration has as documents, in place of v1alpha1 fields. */
export type Layout = readonly string[];

const ENCRYPTION = "KubeEtcdEncryptionConfig";

/** Talos refuses any `cluster.etcd` beside this document, so EtcdMemberConfig moves with it. */
const ETCD_CA = "EtcdCAConfig";

/** After {@linkcode ENCRYPTION}: it has the provider `identity`, which the v1alpha1 form implies. */
const WITH_IDENTITY = "+identity";

/**
 * After {@linkcode ENCRYPTION}: its AES-CBC key has the provider `aescbc`. Talos 1.14.0 to 1.14.5
 * generated `secretbox` for that key, and a cluster that began so can read its Secrets only that way.
 */
const WITH_AESCBC = "+aescbc";

/** The v1alpha1 fields that each kind replaces. */
const FIELDS: Readonly<Record<string, readonly string[]>> = {
  DiscoveryIdentityConfig: ["cluster.id", "cluster.secret"],
  KubeClusterConfig: ["cluster.clusterName", "cluster.controlPlane.endpoint"],
  KubeAPIServerCAConfig: ["cluster.ca", "cluster.acceptedCAs"],
  KubeAggregatorCAConfig: ["cluster.aggregatorCA"],
  KubeServiceAccountConfig: ["cluster.serviceAccount"],
  [ENCRYPTION]: ["cluster.aescbcEncryptionSecret", "cluster.secretboxEncryptionSecret"],
  [ETCD_CA]: ["cluster.etcd"],
};

/** The first contract that generates a kind. */
function contractOfKind(kind: string): Contract {
  return contractOf(1, documentType(kind)?.since ?? 0);
}

/** The layout that Talos generates. */
export function defaultLayout(contract: Contract): Layout {
  return Object.keys(FIELDS).filter((kind) => contract >= contractOfKind(kind));
}

/** The layout of a configuration. For what it has in neither form, as a worker, `others` decides. */
export function layoutOf(model: ConfigModel, others: Layout = []): Layout {
  const draft = draftOf(model);
  return Object.entries(FIELDS).flatMap(([kind, fields]) => {
    if (!draft.has(kind)) {
      const hasField = fields.some((field) => read(draft, field));
      return hasField ? [] : others.filter((item) => item.startsWith(kind));
    }
    const [resource] = pickList(draft.get(kind)?.value, "config.resources");
    const providers = pickList(resource, "providers");
    return kind + (pick(providers.at(0), "aescbc") === undefined ? "" : WITH_AESCBC) +
      (pick(providers.at(-1), "identity") === undefined ? "" : WITH_IDENTITY);
  });
}

/** Generates a configuration, and takes the parts that are in the other form from another contract. */
export function generateWithLayout(
  generate: (contract: Contract) => string,
  contract: Contract,
  layout: Layout,
): string {
  const generated = defaultLayout(contract);
  const moved = Object.entries(FIELDS).filter(([kind]) =>
    layout.some((item) => item.startsWith(kind)) !== generated.includes(kind)
  );
  const encryption = layout.find((item) => item.startsWith(ENCRYPTION)) ?? "";
  const text = generate(contract);
  if (moved.length === 0 && !encryption.includes(WITH_IDENTITY) && !text.includes("aescbc:")) {
    return text;
  }
  const draft = draftOf(loadConfig(text));
  const drafts = new Map<Contract, Draft>();
  for (const [kind, fields] of moved) {
    const source = contractOfKind(kind) - (generated.includes(kind) ? 1 : 0) as Contract;
    const other = drafts.get(source) ?? draftOf(loadConfig(generate(source)));
    drafts.set(source, other);
    for (const id of kind === ETCD_CA ? [kind, "EtcdMemberConfig"] : [kind]) {
      const document = other.get(id);
      if (document === undefined) draft.delete(id);
      else draft.set(id, document);
    }
    for (const field of fields) {
      const value = read(other, field);
      if (value === undefined) take(draft, field);
      else put(draft, MAIN_KIND, field, value);
    }
  }
  setProviders(draft, encryption);
  return encodeConfig([...draft.values()]);
}

function setProviders(draft: Draft, encryption: string): void {
  const [resource] = pickList(draft.get(ENCRYPTION)?.value, "config.resources");
  if (!(resource instanceof Map)) return;
  const providers = pickList(resource, "providers").map((provider) => {
    const aescbc = pick(provider, "aescbc");
    const isKept = aescbc === undefined || encryption.includes(WITH_AESCBC);
    return isKept ? provider : new Map([["secretbox", aescbc]]);
  });
  const identity = encryption.includes(WITH_IDENTITY) ? [new Map([["identity", new Map()]])] : [];
  resource.set("providers", [...providers, ...identity]);
}
