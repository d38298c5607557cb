// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Represents a machine configuration as a list of documents, with accessors for common settings.
 *
 * A setting is read from the v1alpha1 document up to contract 1.13, and from its dedicated document
 * since 1.14, or since 1.15 for etcd.
 *
 * @module
 */

import { CodedError, codeOf } from "../../lib/base/errors.ts";
import { isNull } from "../../lib/lang/yaml/resolve.ts";
import { decodeAny } from "./schema/decode.ts";
import { pemFromBase64 } from "./secrets/pem.ts";
import { MAIN_KIND } from "./schema/schema.ts";
import { StepBudget } from "../../lib/lang/yaml/node.ts";
import { parseConfigText } from "./config_text.ts";
import { toPlain } from "./yaml_read.ts";
import { isUnknownKind } from "./schema/unknown_document.ts";
import { listUnknownFields } from "./schema/unknown_fields.ts";

/** One document of a configuration. */
export interface ConfigDocument {
  /** `v1alpha1` for the main document, else the document's own kind. */
  readonly kind: string;
  readonly name: string | undefined;
  readonly value: Readonly<Record<string, unknown>>;
  /** Line of its first character, from 1. */
  readonly line: number;
}

/**
 * Reads the documents of a configuration, without checking their fields.
 *
 * @throws CodedError `invalidArgument` if the text is not YAML or a document is not a mapping.
 */
export function parseDocuments(text: string): ConfigDocument[] {
  const parsed = parseConfigText(text);
  const budget = new StepBudget(parsed);
  const result: ConfigDocument[] = [];
  for (const { node } of parsed.roots) {
    if (isNull(node)) continue;
    const { line } = parsed.position(node.offset);
    const value = toPlain(decodeAny(node, budget));
    if (!isRecord(value)) {
      throw new CodedError("invalidArgument", `expected a YAML document at line ${line}`);
    }
    const { kind, name } = value;
    result.push({
      kind: typeof kind === "string" ? kind : MAIN_KIND,
      name: typeof name === "string" ? name : undefined,
      value,
      line,
    });
  }
  return result;
}

/** Whether a configuration has a document or a field that only its machine can check. */
export function hasUnknownSettings(config: string): boolean {
  try {
    const documents = parseDocuments(config);
    return documents.some(({ kind }) => isUnknownKind(kind)) ||
      listUnknownFields(documents).length > 0;
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return false;
  }
}

/** A CA in a machine configuration; workers have no private key. */
export interface ConfigCa {
  readonly crt: string;
  readonly key: string | undefined;
}

/** Common settings, from whichever document has them. Certificates and keys are PEM. */
export interface ConfigFacts {
  readonly machineType: "controlplane" | "worker" | undefined;
  /** Token for trustd. */
  readonly machineToken: string | undefined;
  /** Whether a worker accepts only a trustd whose certificate has trustd's extended key usage. */
  readonly checksTrustdUsage: boolean;
  readonly osCa: ConfigCa | undefined;
  /** CA certificates that are trusted in addition to {@linkcode osCa}. */
  readonly acceptedOsCas: readonly string[];
  readonly certSans: readonly string[];
  readonly installDisk: string | undefined;
  readonly installImage: string | undefined;
  readonly hostname: string | undefined;
  readonly clusterId: string | undefined;
  readonly clusterSecret: string | undefined;
  readonly clusterName: string | undefined;
  /** URL of the Kubernetes API. */
  readonly endpoint: string | undefined;
  readonly bootstrapToken: string | undefined;
  readonly kubernetesCa: ConfigCa | undefined;
  readonly etcdCa: ConfigCa | undefined;
  readonly aggregatorCa: ConfigCa | undefined;
  readonly serviceAccountKey: string | undefined;
  readonly apiServerSans: readonly string[];
  readonly apiServerPort: number;
  /** From the kubelet's image, without `v`. */
  readonly kubernetesVersion: string | undefined;
  readonly discoveryEndpoint: string | undefined;
  readonly sideroLinkApiUrl: string | undefined;
  readonly sideroLinkUniqueToken: string | undefined;
  readonly eventSinkEndpoint: string | undefined;
  readonly kmsgLogUrl: string | undefined;
}

/**
 * Reads the common settings of a configuration. Fields of a wrong type count as absent.
 *
 * @throws CodedError `invalidArgument` for a certificate or key that is not base64 of a text.
 */
export function configFacts(documents: readonly ConfigDocument[]): ConfigFacts {
  const main = documents.find(({ kind }) => kind === MAIN_KIND)?.value;
  const at = (kind: string, ...path: string[]) => lookup(documentOf(documents, kind), path);
  const text = (...path: string[]) => asText(lookup(main, path));
  const textOf = (kind: string, ...path: string[]) => asText(at(kind, ...path));
  const image = textOf("KubeletConfig", "image") ?? text("machine", "kubelet", "image");
  return {
    machineType: machineTypeOf(lookup(main, ["machine", "type"]), lookup(main, ["machine"])),
    machineToken: text("machine", "token"),
    checksTrustdUsage: lookup(main, ["machine", "features", "trustdCheckExtKeyUsage"]) === true,
    osCa: storedAuthority(lookup(main, ["machine", "ca"])),
    acceptedOsCas: storedAuthorities(lookup(main, ["machine", "acceptedCAs"])),
    certSans: asTexts(lookup(main, ["machine", "certSANs"])),
    installDisk: text("machine", "install", "disk"),
    installImage: text("machine", "install", "image"),
    hostname: textOf("HostnameConfig", "hostname") ?? text("machine", "network", "hostname"),
    clusterId: textOf("DiscoveryIdentityConfig", "clusterID") ?? text("cluster", "id"),
    clusterSecret: textOf("DiscoveryIdentityConfig", "clusterSecret") ?? text("cluster", "secret"),
    clusterName: textOf("KubeClusterConfig", "clusterName") ?? text("cluster", "clusterName"),
    endpoint: textOf("KubeClusterConfig", "endpoint") ??
      text("cluster", "controlPlane", "endpoint"),
    bootstrapToken: text("cluster", "token"),
    kubernetesCa: plainAuthority(at("KubeAPIServerCAConfig")) ??
      storedAuthority(lookup(main, ["cluster", "ca"])),
    etcdCa: plainAuthority(at("EtcdCAConfig")) ??
      storedAuthority(lookup(main, ["cluster", "etcd", "ca"])),
    aggregatorCa: plainAuthority(at("KubeAggregatorCAConfig")) ??
      storedAuthority(lookup(main, ["cluster", "aggregatorCA"])),
    serviceAccountKey: textOf("KubeServiceAccountConfig", "issuer", "privateKey") ??
      storedPem(lookup(main, ["cluster", "serviceAccount", "key"])),
    apiServerSans: [
      ...asTexts(lookup(main, ["cluster", "apiServer", "certSANs"])),
      ...asTexts(at("KubeAPIServerConfig", "certExtraSANs")),
    ],
    apiServerPort: asNumber(at("KubeAPIServerConfig", "apiPort")) ??
      asNumber(lookup(main, ["cluster", "controlPlane", "localAPIServerPort"])) ?? 6443,
    kubernetesVersion: image === undefined ? undefined : /:v?([0-9][^@]*)/.exec(image)?.[1],
    discoveryEndpoint: textOf("DiscoveryServiceConfig", "endpoint") ??
      text("cluster", "discovery", "registries", "service", "endpoint"),
    sideroLinkApiUrl: textOf("SideroLinkConfig", "apiUrl"),
    sideroLinkUniqueToken: textOf("SideroLinkConfig", "uniqueToken"),
    eventSinkEndpoint: textOf("EventSinkConfig", "endpoint"),
    kmsgLogUrl: textOf("KmsgLogConfig", "url"),
  };
}

/** How a control plane runs its etcd member. */
export interface EtcdSettings {
  /** Absent if Talos chooses the image. */
  readonly image: string | undefined;
  /** The values of each flag, by its name without dashes. */
  readonly extraArgs: Readonly<Record<string, readonly string[]>>;
  readonly advertisedSubnets: readonly string[];
  /** As configured; Talos falls back to the advertised subnets. */
  readonly listenSubnets: readonly string[];
}

/** Reads `EtcdMemberConfig`, or else `cluster.etcd`. The CA is in {@linkcode configFacts}. */
export function etcdSettingsOf(
  documents: readonly Pick<ConfigDocument, "kind" | "value">[],
): EtcdSettings {
  const section = lookup(documentOf(documents, MAIN_KIND), ["cluster", "etcd"]);
  const etcd = documentOf(documents, "EtcdMemberConfig") ?? section;
  const flags = lookup(etcd, ["extraArgs"]);
  const entries = flags instanceof Map ? [...flags] : Object.entries(isRecord(flags) ? flags : {});
  const advertised = asTexts(lookup(etcd, ["advertisedSubnets"]));
  return {
    image: asText(lookup(etcd, ["image"])),
    extraArgs: Object.fromEntries(
      entries.map(([name, value]) => [name, [value ?? ""].flat().map(String)]),
    ),
    advertisedSubnets: advertised.length > 0 ? advertised : asTexts([lookup(section, ["subnet"])]),
    listenSubnets: asTexts(lookup(etcd, ["listenSubnets"])),
  };
}

/** The origins of all discovery services in which the machine announces itself. */
export function discoveryEndpointsOf(documents: readonly ConfigDocument[]): string[] {
  const urls = documents.filter(({ kind }) => kind === "DiscoveryServiceConfig").map(({ value }) =>
    asText(value.endpoint)
  );
  const discovery = lookup(documentOf(documents, MAIN_KIND), ["cluster", "discovery"]);
  const service = (key: string) => lookup(discovery, ["registries", "service", key]);
  if (lookup(discovery, ["enabled"]) === true && service("disabled") !== true) {
    urls.push(asText(service("endpoint")) ?? "https://discovery.talos.dev/");
  }
  return [...new Set(urls.flatMap((url) => URL.parse(url ?? "")?.origin ?? []))];
}

function machineTypeOf(type: unknown, machine: unknown): ConfigFacts["machineType"] {
  if (type === "controlplane" || type === "init") return "controlplane";
  const isWorker = type === "worker" || type === "join" || type === "" || type === undefined;
  return isWorker && isRecord(machine) ? "worker" : undefined;
}

function documentOf(
  documents: readonly Pick<ConfigDocument, "kind" | "value">[],
  wanted: string,
): unknown {
  return documents.find(({ kind }) => kind === wanted)?.value;
}

function lookup(root: unknown, path: readonly string[]): unknown {
  let value = root;
  for (const name of path) value = isRecord(value) ? value[name] : undefined;
  return value;
}

/** Whether a value is a mapping. */
export function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function asText(value: unknown): string | undefined {
  return typeof value === "string" && value !== "" ? value : undefined;
}

function asNumber(value: unknown): number | undefined {
  return typeof value === "number" && value > 0 ? value : undefined;
}

function asTexts(value: unknown): readonly string[] {
  return Array.isArray(value) ? value.filter((item) => typeof item === "string") : [];
}

function storedPem(value: unknown): string | undefined {
  const stored = asText(value);
  return stored === undefined ? undefined : pemFromBase64(stored);
}

function storedAuthority(value: unknown): ConfigCa | undefined {
  const crt = storedPem(lookup(value, ["crt"]));
  return crt === undefined ? undefined : { crt, key: storedPem(lookup(value, ["key"])) };
}

function storedAuthorities(value: unknown): readonly string[] {
  if (!Array.isArray(value)) return [];
  return value.map((item) => storedPem(lookup(item, ["crt"]))).filter((crt) => crt !== undefined);
}

/** All Kubernetes CA certificates that a machine trusts, as one PEM text, issuing CA first. */
export function trustedKubernetesCas(documents: readonly ConfigDocument[]): string {
  const cluster = lookup(documentOf(documents, MAIN_KIND), ["cluster"]);
  const own = documentOf(documents, "KubeAPIServerCAConfig");
  return [
    asText(lookup(own, ["issuingCA", "cert"])) ?? storedPem(lookup(cluster, ["ca", "crt"])) ?? "",
    ...asTexts(lookup(own, ["acceptedCAs"])),
    ...storedAuthorities(lookup(cluster, ["acceptedCAs"])),
  ].join("");
}

/** The certificates of the issuing Talos and Kubernetes CAs. The private keys may be redacted. */
export function caCertificatesOf(documents: readonly ConfigDocument[]): (string | undefined)[] {
  const main = documentOf(documents, MAIN_KIND);
  return [
    storedPem(lookup(main, ["machine", "ca", "crt"])),
    plainAuthority(documentOf(documents, "KubeAPIServerCAConfig"))?.crt ??
      storedPem(lookup(main, ["cluster", "ca", "crt"])),
  ];
}

function plainAuthority(document: unknown): ConfigCa | undefined {
  const crt = asText(lookup(document, ["issuingCA", "cert"])) ??
    asTexts(lookup(document, ["acceptedCAs"])).at(0);
  if (crt === undefined) return undefined;
  return { crt, key: asText(lookup(document, ["issuingCA", "key"])) };
}
