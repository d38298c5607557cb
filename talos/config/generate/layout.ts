// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Where a configuration has the cluster's identity and secrets. Talos 1.14 has a document for each,
 * and still accepts the v1alpha1 fields, so a running cluster can have any mixture. No patch may
 * move them.
 *
 * @module
 */

import { type ConfigModel, encodeConfig, loadConfig } from "../config_load.ts";
import { type Contract, contractOf, since } from "../contract.ts";
import { draftOf, put, read, take } from "../convert/draft.ts";
import { MAIN_KIND } from "../schema/schema.ts";
import { pick, pickList } from "../validate/checks.ts";

/** The kinds that a configuration has as documents, in place of v1alpha1 fields. */
export type Layout = readonly string[];

const ENCRYPTION = "KubeEtcdEncryptionConfig";

/** The document also has the provider `identity`, which the v1alpha1 form implies. */
const WITH_IDENTITY = `${ENCRYPTION}+identity`;

/** The v1alpha1 fields that each kind replaces. */
const FIELDS: Readonly<Record<string, readonly string[]>> = {
  DiscoveryIdentityConfig: ["cluster.id", "cluster.secret"],
  KubeClusterConfig: ["cluster.clusterName", "cluster.controlPlane.endpoint"],
  KubeAPIServerCAConfig: ["cluster.ca", "cluster.acceptedCAs"],
  KubeAggregatorCAConfig: ["cluster.aggregatorCA"],
  KubeServiceAccountConfig: ["cluster.serviceAccount"],
  [ENCRYPTION]: ["cluster.aescbcEncryptionSecret", "cluster.secretboxEncryptionSecret"],
};

/** The layout that Talos generates. */
export function defaultLayout(contract: Contract): Layout {
  return since(contract, 14) ? Object.keys(FIELDS) : [];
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
    const last = pickList(resource, "providers").at(-1);
    return pick(last, "identity") === undefined ? kind : WITH_IDENTITY;
  });
}

/** Generates a configuration, and takes the parts that are in the other form from another contract. */
export function generateWithLayout(
  generate: (contract: Contract) => string,
  contract: Contract,
  layout: Layout,
): string {
  const isNew = since(contract, 14);
  const moved = Object.entries(FIELDS).filter(([kind]) =>
    layout.some((item) => item.startsWith(kind)) !== isNew
  );
  if (moved.length === 0 && !layout.includes(WITH_IDENTITY)) return generate(contract);
  const draft = draftOf(loadConfig(generate(contract)));
  const other = draftOf(loadConfig(generate(contractOf(1, isNew ? 13 : 14))));
  for (const [kind, fields] of moved) {
    const document = other.get(kind);
    if (document === undefined) draft.delete(kind);
    else draft.set(kind, document);
    for (const field of fields) {
      const value = read(other, field);
      if (value === undefined) take(draft, field);
      else put(draft, MAIN_KIND, field, value);
    }
  }
  const [resource] = pickList(draft.get(ENCRYPTION)?.value, "config.resources");
  if (layout.includes(WITH_IDENTITY) && resource instanceof Map) {
    const identity = new Map([["identity", new Map()]]);
    resource.set("providers", [...pickList(resource, "providers"), identity]);
  }
  return encodeConfig([...draft.values()]);
}
