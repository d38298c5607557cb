// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compares the identity and the keys of two configurations, whichever form each has. @module */

import { mapStrings } from "../../../lib/lang/secret_references.ts";
import { type ConfigModel, encodeConfig, loadConfig } from "../../../talos/config/config_load.ts";
import {
  configFacts,
  parseDocuments,
  trustedKubernetesCas,
} from "../../../talos/config/documents.ts";
import { REDACTED_VALUE } from "../../../talos/config/schema/scalars.ts";
import { MAIN_KIND } from "../../../talos/config/schema/schema.ts";
import { pemToBase64 } from "../../../talos/config/secrets/pem.ts";
import { pickEntries, pickList, pickText } from "../../../talos/config/validate/checks.ts";
import { type CheckLine, notChecked } from "../report.ts";

type Values = ReadonlyMap<string, string>;

/** By the names that messages use. */
export interface Identity {
  /** What a secrets bundle supplies. */
  readonly generated: Values;
  readonly chosen: Values;
}

function valuesOf(entries: Readonly<Record<string, string | undefined>>): Values {
  return new Map(Object.entries(entries).flatMap(([name, value]) => value ? [[name, value]] : []));
}

/** The first key encrypts. */
function encryptionKeysOf(main: unknown, document: unknown): [name: string, secret: string][] {
  const keys = document === undefined
    ? Object.entries({ secretbox: "key2", aescbc: "key1" }).map(([provider, name]) => (
      { name: `${provider} ${name}`, secret: pickText(main, `cluster.${provider}EncryptionSecret`) }
    ))
    : pickList(pickList(document, "config.resources")[0], "providers")
      .flatMap((provider) => pickEntries({ provider }, "provider"))
      .flatMap(([provider, value]) =>
        pickList(value, "keys").map((key) => (
          { name: `${provider} ${pickText(key, "name")}`, secret: pickText(key, "secret") }
        ))
      );
  return keys.filter(({ secret }) => secret !== "")
    .map(({ name, secret }) => [`the encryption key ${name}`, secret]);
}

/** @throws CodedError `invalidArgument` if the text or one of its certificates cannot be read. */
export function identityOf(config: string): Identity {
  // A redacted key is unknown.
  const documents = parseDocuments(config).map((document) => {
    const value = mapStrings(document.value, (text) => text === REDACTED_VALUE ? "" : text);
    return { ...document, value: value as typeof document.value };
  });
  const facts = configFacts(documents);
  const valueOf = (wanted: string) => documents.find(({ kind }) => kind === wanted)?.value;
  const keys = encryptionKeysOf(valueOf(MAIN_KIND), valueOf("KubeEtcdEncryptionConfig"));
  const { osCa, kubernetesCa, etcdCa, aggregatorCa } = facts;
  const cas = { Talos: osCa, Kubernetes: kubernetesCa, etcd: etcdCa, aggregator: aggregatorCa };
  return {
    generated: valuesOf({
      "machine.token": facts.machineToken,
      "cluster.token": facts.bootstrapToken,
      "the cluster ID": facts.clusterId,
      "the cluster secret": facts.clusterSecret,
      "the service account key": facts.serviceAccountKey,
      ...Object.fromEntries(
        Object.entries(cas).flatMap(([name, ca]) => [
          [`the ${name} CA`, ca?.crt],
          [`the key of the ${name} CA`, ca?.key],
        ]),
      ),
      ...Object.fromEntries(keys),
    }),
    chosen: valuesOf({
      "machine.type": facts.machineType,
      "the cluster's name": facts.clusterName,
      "the cluster's endpoint": facts.endpoint,
      "the accepted Talos CAs": `[${facts.acceptedOsCas}]`,
      "the accepted Kubernetes CAs": `[${
        trustedKubernetesCas(documents).replace(kubernetesCa?.crt ?? "", "")
      }]`,
      "the first encryption key": keys[0]?.[0],
    }),
  };
}

/** The generated values as either form of a configuration writes them. */
export function writtenValuesOf({ generated }: Identity): string[] {
  return [...generated.values()].flatMap((value) => [value, pemToBase64(value)]);
}

/**
 * Gives a configuration the keys of another, if it shares none of them. So it was rendered with
 * another secrets bundle, whereas a rotation changes only some. Else returns `undefined`.
 */
export function withKeysOf(other: string, config: string): string | undefined {
  const [old, own] = [identityOf(other).generated, identityOf(config).generated];
  const pairs = [...own].flatMap(([name, value]) => {
    const before = old.get(name);
    return before === undefined ? [] : [[value, before] as const];
  });
  if (pairs.length < 2 || pairs.some(([value, before]) => value === before)) return undefined;
  const replacements = new Map([
    ...pairs,
    ...pairs.map(([value, before]) => [pemToBase64(value), pemToBase64(before)] as const),
  ]);
  const model: ConfigModel = loadConfig(config).map((document) => {
    const value = mapStrings(document.value, (text) => replacements.get(text) ?? text);
    return { ...document, value: value as typeof document.value };
  });
  return encodeConfig(model);
}

/** The risk checks assume that these values stay, because a server refuses such a patch. */
export function checkIdentity(config: string, wanted: string): CheckLine[] {
  const [before, after] = [config, wanted].map(identityOf)
    .map(({ generated, chosen }) => new Map([...generated, ...chosen]));
  const changed = [...before ?? []].filter(([name, value]) =>
    // Whether a key may be removed is a risk of its own.
    after?.get(name) !== value && (after?.has(name) || !name.includes("encryption key"))
  );
  return changed.length === 0 ? [] : [notChecked(
    changed.map(([name]) => name).join(", "),
    "a change of the cluster's identity or keys can cut nodes off, and has no risk check",
  )];
}
