// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Replaces the secrets of a configuration, so that it can be shown, stored and compared.
 *
 * @module
 */

import { redactArgument } from "../../lib/base/redact.ts";
import { mapStrings } from "../../lib/lang/secret_references.ts";
import { type ConfigModel, encodeConfig, loadConfig } from "./config_load.ts";
import type { Fields } from "./schema/decode.ts";
import { encodeQuery } from "./join_config.ts";
import { REDACTED_VALUE } from "./schema/scalars.ts";
import { MAIN_KIND } from "./schema/schema.ts";
import { insertedSecretsOf, withoutSecrets } from "./secret_values.ts";
import { redactUnknown, redactUnknownFields, valuesOfUnknown } from "./redact_unknown.ts";

/**
 * Paths of secrets by kind; `*` stands for every item of a list or mapping. A value that is absent
 * or empty stays as it is.
 */
const SECRET_PATHS: Readonly<Record<string, readonly string[]>> = {
  [MAIN_KIND]: [
    "machine.token",
    "machine.ca.key",
    "machine.registries.config.*.auth.password",
    "machine.registries.config.*.auth.auth",
    "machine.registries.config.*.auth.identityToken",
    "machine.registries.config.*.tls.clientIdentity.key",
    "machine.network.interfaces.*.wireguard.privateKey",
    "machine.network.interfaces.*.vip.equinixMetal.apiToken",
    "machine.network.interfaces.*.vip.hcloud.apiToken",
    "machine.network.interfaces.*.vlans.*.vip.equinixMetal.apiToken",
    "machine.network.interfaces.*.vlans.*.vip.hcloud.apiToken",
    "machine.systemDiskEncryption.state.keys.*.static.passphrase",
    "machine.systemDiskEncryption.ephemeral.keys.*.static.passphrase",
    "cluster.secret",
    "cluster.token",
    "cluster.aescbcEncryptionSecret",
    "cluster.secretboxEncryptionSecret",
    "cluster.serviceAccount.key",
    "cluster.ca.key",
    "cluster.aggregatorCA.key",
    "cluster.etcd.ca.key",
  ],
  BGPInstanceConfig: ["neighbors.*.authPassword"],
  DiscoveryIdentityConfig: ["clusterSecret"],
  HCloudVIPConfig: ["apiToken"],
  KubeAuthenticationWebhookConfig: ["kubeconfig"],
  KubeAuthorizerConfig: ["kubeconfig"],
  KubeCredentialProviderConfig: ["configFiles.*.content"],
  KubeServiceAccountConfig: ["issuer.privateKey"],
  RawVolumeConfig: ["encryption.keys.*.static.passphrase"],
  RegistryAuthConfig: ["password", "auth", "identityToken"],
  RegistryTLSConfig: ["clientIdentity.key"],
  SideroLinkConfig: ["uniqueToken"],
  SwapVolumeConfig: ["encryption.keys.*.static.passphrase"],
  UserVolumeConfig: ["encryption.keys.*.static.passphrase"],
  VirtualMachineConfig: ["guest.cloudInit.userData"],
  VolumeConfig: ["encryption.keys.*.static.passphrase"],
  WireguardConfig: ["privateKey", "peers.*.presharedKey"],
};

/** The kinds whose secrets no path describes. */
const REDACTORS: Readonly<Record<string, (value: Fields) => Fields>> = {
  [MAIN_KIND]: redactArguments,
  EtcdCAConfig: redactIssuingKey,
  InlineDataVolumeConfig: (value) =>
    value.secret === true ? { ...value, files: redactFiles(value.files) } : value,
  KubeAPIServerCAConfig: redactIssuingKey,
  KubeAggregatorCAConfig: redactIssuingKey,
  KubeEtcdEncryptionConfig: (value) => ({ ...value, config: redactNamed(value.config, "secret") }),
  SideroLinkConfig: (value) =>
    typeof value.apiUrl === "string" ? { ...value, apiUrl: redactJoinToken(value.apiUrl) } : value,
};

/** Whether redaction knows secrets in a kind of document. */
export function hasSecrets(kind: string): boolean {
  return Object.hasOwn(SECRET_PATHS, kind) || Object.hasOwn(REDACTORS, kind);
}

/** Whether the value at a path of a document is always a secret. */
export function isSecretPath(kind: string, path: readonly string[]): boolean {
  return (SECRET_PATHS[kind] ?? []).map((pattern) => pattern.split(".")).some((steps) =>
    steps.length === path.length && steps.every((step, at) => step === "*" || step === path[at])
  );
}

/**
 * Redacts a configuration.
 *
 * @throws CodedError `invalidArgument` when it cannot be loaded.
 */
export function redactConfig(text: string): string {
  return encodeConfig(redactModel(withoutSecrets(loadConfig(text), text)));
}

/** The values that {@linkcode redactConfig} hides. */
export function secretsOfConfig(text: string): string[] {
  const stringsOf = (model: ConfigModel): Set<string> => {
    const found = new Set<string>();
    for (const { value } of model) mapStrings(value, (each) => (found.add(each), each));
    return found;
  };
  const model = loadConfig(text);
  const known = model.filter(({ type }) => !type.isUnknown);
  const hidden = stringsOf(known).difference(stringsOf(redactModel(known)));
  return [...hidden, ...valuesOfUnknown(model), ...insertedSecretsOf(text)];
}

/** Redacts a loaded configuration; the given one is not changed. */
export function redactModel(model: ConfigModel): ConfigModel {
  const machine = model.find(({ kind }) => kind === MAIN_KIND)?.value.machine as Fields | undefined;
  return model.map((document) => {
    if (document.type.isUnknown) {
      return { ...document, value: redactUnknown(document.value, machine?.token as string) };
    }
    let value = redactUnknownFields(document.kind, document.value, machine?.token as string);
    for (const path of SECRET_PATHS[document.kind] ?? []) {
      value = replaceAt(value, path.split("."));
    }
    return { ...document, value: REDACTORS[document.kind]?.(value as Fields) ?? value as Fields };
  });
}

function replaceAt(value: unknown, [step, ...rest]: readonly string[]): unknown {
  if (step === undefined) return value === "" || value === undefined ? value : REDACTED_VALUE;
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((item) => replaceAt(item, rest));
  if (value instanceof Map) {
    return new Map([...value].map(([key, item]) => [key, replaceAt(item, rest)]));
  }
  const old = (value as Fields)[step];
  return old === undefined ? value : { ...value, [step]: replaceAt(old, rest) };
}

/** The key is shown as redacted even if it is absent. */
function redactIssuingKey(value: Fields): Fields {
  return typeof value.issuingCA === "object"
    ? { ...value, issuingCA: { ...value.issuingCA, key: REDACTED_VALUE } }
    : value;
}

/** The names of secret files are hidden too. */
function redactFiles(files: unknown): Map<string, unknown> {
  const sorted = files instanceof Map ? [...files].sort(([a], [b]) => a < b ? -1 : 1) : [];
  return new Map(
    sorted.map(([, file], at) => [`${REDACTED_VALUE}-${at}`, replaceAt(file, ["contents"])]),
  );
}

/** Kernel arguments of an installation may hold a join token, or another configuration. */
function redactArguments(value: Fields): Fields {
  const machine = value.machine as Fields | undefined;
  const install = machine?.install as Fields | undefined;
  const list = install?.extraKernelArgs;
  if (!Array.isArray(list)) return value;
  const extraKernelArgs = list.map((text) => redactArgument(String(text)));
  return { ...value, machine: { ...machine, install: { ...install, extraKernelArgs } } };
}

function redactJoinToken(url: string): string {
  const [base = "", query = ""] = url.split("?", 2);
  const parameters = new URLSearchParams(query);
  if (parameters.has("jointoken")) parameters.set("jointoken", REDACTED_VALUE);
  parameters.sort();
  const text = encodeQuery(parameters);
  return text === "" ? base : `${base}?${text}`;
}

/** Replaces every value under a key, at any depth. */
function redactNamed(value: unknown, name: string): unknown {
  if (Array.isArray(value)) return value.map((item) => redactNamed(item, name));
  if (typeof value !== "object" || value === null) return value;
  const entries = value instanceof Map ? [...value] : Object.entries(value);
  return new Map(
    entries.map(([key, item]) => [key, key === name ? REDACTED_VALUE : redactNamed(item, name)]),
  );
}
