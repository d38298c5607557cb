// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The secrets bundle of a cluster: its identity, tokens and CAs.
 *
 * Two stored forms exist: YAML, as `talosctl gen secrets` writes it, and JSON, as a ClusterSecrets
 * resource holds it.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { bundleProblems } from "./bundle_check.ts";
import { type Contract, since } from "../contract.ts";
import { formatErrors } from "../error_list.ts";
import { ecdsaKindOf, talosCaKindOf } from "./key_kinds.ts";
import { generateKey, keyToPem, type PrivateKey } from "./keys.ts";
import { pairToBase64, pemFromBase64, pemToBase64 } from "./pem.ts";
import { type CertificateAndKey, createCa, type RandomBytes, systemRandom } from "./pki.ts";
import { parseSimpleYaml } from "../yaml_read.ts";
import { writeYaml } from "../../../lib/lang/yaml/write.ts";
import type { ClusterSecretsSpec } from "../../../proto/gen/omni/specs_pb.ts";

/** All secrets of a cluster; certificates and keys are PEM. */
export interface Bundle {
  readonly cluster: {
    /** An opaque name of the cluster, known to all its machines. */
    readonly id: string;
    /** Key of the cluster's discovery data: base64 of 32 bytes. */
    readonly secret: string;
  };
  readonly secrets: {
    /** Token with which kubelets join Kubernetes. */
    readonly bootstrapToken: string;
    /** Key of secrets at rest in etcd, for contracts up to 1.2. */
    readonly aescbcEncryptionSecret?: string;
    /** Key of secrets at rest in etcd, from contract 1.3 on. */
    readonly secretboxEncryptionSecret?: string;
  };
  /** Token with which workers ask for their server certificate. */
  readonly trustdInfo: { readonly token: string };
  readonly certs: {
    readonly etcd: CertificateAndKey;
    readonly k8s: CertificateAndKey;
    readonly k8sAggregator: CertificateAndKey;
    readonly k8sServiceAccount: { readonly key: string };
    readonly os: CertificateAndKey;
  };
  /** CA certificates that are also trusted during a CA rotation. Not in the YAML or JSON form. */
  readonly accepted?: { readonly [Name in RotatableCa]?: string | undefined };
}

/** The CAs that can be rotated while a cluster runs. */
export type RotatableCa = "os" | "k8s";

/** The subject organization of each rotatable CA. */
export const CA_ORGANIZATIONS = { os: "talos", k8s: "kubernetes" } as const;

const BUNDLES = new WeakMap<ClusterSecretsSpec, Bundle>();

/** The bundle in the spec of a ClusterSecrets resource, with its additionally trusted CAs. */
export function bundleOfSecrets(spec: ClusterSecretsSpec): Bundle {
  // Cached, because this is called for each machine of the cluster and parsing checks every key.
  const bundle = BUNDLES.get(spec) ?? readSecrets(spec);
  BUNDLES.set(spec, bundle);
  return bundle;
}

function readSecrets({ data, extraCerts }: ClusterSecretsSpec): Bundle {
  const text = (bytes?: Uint8Array) => bytes && new TextDecoder().decode(bytes);
  const accepted = { os: text(extraCerts?.os?.crt), k8s: text(extraCerts?.k8s?.crt) };
  return { ...bundleFromJson(text(data) ?? ""), accepted };
}

/** The CA certificates of a ClusterSecrets resource in PEM. Much faster than reading the bundle. */
export function caCertificatesOf({ data }: ClusterSecretsSpec): Record<string, string> {
  const { Certs } = parseJson(new TextDecoder().decode(data)) as {
    readonly Certs?: Readonly<Record<string, { readonly Crt?: string }>>;
  };
  const pem = (name: string): string => pemFromBase64(Certs?.[name]?.Crt ?? "");
  return {
    talos: pem("OS"),
    kubernetes: pem("K8s"),
    aggregator: pem("K8sAggregator"),
    etcd: pem("Etcd"),
  };
}

/** The issuing CA certificate and, during a rotation, the other trusted one, as one PEM text. */
export function trustedCaPem({ certs, accepted }: Bundle, name: RotatableCa): string {
  const other = accepted?.[name];
  return other === undefined ? certs[name].crt : `${certs[name].crt.trimEnd()}\n${other}`;
}

/** `auto` is the type that Talos generates for the contract. */
export type ServiceAccountKeyType = "auto" | "ecdsa-p256";

/** Generates the secrets of a cluster. The contract determines some key types. */
export async function generateBundle(
  { contract, serviceAccountKeyType = "auto", takeRsaKey, random = systemRandom, ...validity }: {
    readonly contract: Contract;
    readonly serviceAccountKeyType?: ServiceAccountKeyType | undefined;
    /** A source of RSA keys that were generated ahead of time. */
    readonly takeRsaKey?: (() => Promise<PrivateKey>) | undefined;
    /** The start of the CAs' validity period. */
    readonly nowMs: number;
    readonly lifetimeMs?: number;
    readonly random?: RandomBytes;
  },
): Promise<Bundle> {
  const ecdsa = { kind: ecdsaKindOf(contract), ...validity, random } as const;
  const isRsa = serviceAccountKeyType === "auto" && since(contract, 7);
  const [etcd, k8s, k8sAggregator, os, serviceAccount] = await Promise.all([
    createCa({ ...ecdsa, organization: "etcd" }),
    createCa({ ...ecdsa, organization: CA_ORGANIZATIONS.k8s }),
    createCa(ecdsa),
    createCa({ ...ecdsa, kind: talosCaKindOf(contract), organization: CA_ORGANIZATIONS.os }),
    (isRsa ? takeRsaKey?.() ?? generateKey("rsa-4096") : generateKey("ecdsa-p256")).then(keyToPem),
  ]);
  return {
    cluster: {
      // Talos 1.14 changed the alphabet; the ID is compared, never decoded.
      id: random(32).toBase64({ alphabet: since(contract, 14) ? "base64" : "base64url" }),
      secret: random(32).toBase64(),
    },
    secrets: {
      bootstrapToken: randomToken(random),
      ...(since(contract, 3)
        ? { secretboxEncryptionSecret: random(32).toBase64() }
        : { aescbcEncryptionSecret: random(32).toBase64() }),
    },
    trustdInfo: { token: randomToken(random) },
    certs: { etcd, k8s, k8sAggregator, k8sServiceAccount: { key: serviceAccount }, os },
  };
}

const TOKEN_ALPHABET = "0123456789abcdefghijklmnopqrstuvwxyz";

/** A token in the form of kubeadm: six and sixteen characters. */
function randomToken(random: RandomBytes): string {
  let text = "";
  while (text.length < 22) {
    for (const byte of random(32)) {
      // 252 is the largest multiple of 36 in a byte: above it, some characters would be likelier.
      if (byte < 252 && text.length < 22) text += TOKEN_ALPHABET[byte % 36];
    }
  }
  return `${text.slice(0, 6)}.${text.slice(6)}`;
}

/** Writes the YAML form. */
export function bundleToYaml(bundle: Bundle): string {
  const { cluster, secrets, trustdInfo, certs } = bundle;
  return writeYaml({
    cluster: { id: cluster.id, secret: cluster.secret },
    secrets: {
      bootstraptoken: secrets.bootstrapToken,
      aescbcencryptionsecret: secrets.aescbcEncryptionSecret,
      secretboxencryptionsecret: secrets.secretboxEncryptionSecret,
    },
    trustdinfo: { token: trustdInfo.token },
    certs: {
      etcd: pairToBase64(certs.etcd),
      k8s: pairToBase64(certs.k8s),
      k8saggregator: pairToBase64(certs.k8sAggregator),
      k8sserviceaccount: { key: pemToBase64(certs.k8sServiceAccount.key) },
      os: pairToBase64(certs.os),
    },
  });
}

/**
 * Reads the YAML form.
 *
 * @throws CodedError `invalidArgument` if a value is missing or a certificate or key is invalid.
 */
export function bundleFromYaml(text: string): Bundle {
  return fromStored(parseSimpleYaml(text), (name) => name.toLowerCase());
}

/** Writes the JSON form of a ClusterSecrets resource. */
export function bundleToJson(bundle: Bundle): string {
  const { cluster, secrets, trustdInfo, certs } = bundle;
  const capital = (pair: CertificateAndKey) => {
    const { crt, key } = pairToBase64(pair);
    return { Crt: crt, Key: key };
  };
  return JSON.stringify({
    Cluster: { Id: cluster.id, Secret: cluster.secret },
    Secrets: {
      BootstrapToken: secrets.bootstrapToken,
      AESCBCEncryptionSecret: secrets.aescbcEncryptionSecret,
      SecretboxEncryptionSecret: secrets.secretboxEncryptionSecret,
    },
    TrustdInfo: { Token: trustdInfo.token },
    Certs: {
      Etcd: capital(certs.etcd),
      K8s: capital(certs.k8s),
      K8sAggregator: capital(certs.k8sAggregator),
      K8sServiceAccount: { Key: pemToBase64(certs.k8sServiceAccount.key) },
      OS: capital(certs.os),
    },
  });
}

const JSON_NAMES: Readonly<Record<string, string>> = {
  aescbcEncryptionSecret: "AESCBCEncryptionSecret",
  os: "OS",
};

/**
 * Reads the JSON form.
 *
 * @throws CodedError `invalidArgument` if a value is missing or a certificate or key is invalid.
 */
export function bundleFromJson(text: string): Bundle {
  return fromStored(
    parseJson(text),
    (name) => JSON_NAMES[name] ?? name[0]?.toUpperCase() + name.slice(1),
  );
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    // The parser's error quotes the input, which consists of secrets.
    throw new CodedError("invalidArgument", "Cannot read secrets bundle: not JSON");
  }
}

function fromStored(root: unknown, naming: (name: string) => string): Bundle {
  const part = (...path: readonly string[]): unknown => {
    let value: unknown = root;
    for (const name of path) {
      value = typeof value === "object" && value !== null && !Array.isArray(value)
        ? (value as Record<string, unknown>)[naming(name)]
        : undefined;
    }
    return value ?? undefined;
  };
  const problems = bundleProblems((path) => part(...path.split(".").map(properName)));
  if (problems.length > 0) throw new CodedError("invalidArgument", formatErrors(problems));
  const text = (...path: string[]) => String(part(...path) ?? "");
  const pair = (name: string) => ({
    crt: pemFromBase64(text("certs", name, "crt")),
    key: pemFromBase64(text("certs", name, "key")),
  });
  const aescbc = text("secrets", "aescbcEncryptionSecret");
  const secretbox = text("secrets", "secretboxEncryptionSecret");
  return {
    cluster: { id: text("cluster", "id"), secret: text("cluster", "secret") },
    secrets: {
      bootstrapToken: text("secrets", "bootstrapToken"),
      ...(aescbc === "" ? {} : { aescbcEncryptionSecret: aescbc }),
      ...(secretbox === "" ? {} : { secretboxEncryptionSecret: secretbox }),
    },
    trustdInfo: { token: text("trustdInfo", "token") },
    certs: {
      etcd: pair("etcd"),
      k8s: pair("k8s"),
      k8sAggregator: pair("k8sAggregator"),
      k8sServiceAccount: { key: pemFromBase64(text("certs", "k8sServiceAccount", "key")) },
      os: pair("os"),
    },
  };
}

const PROPER_NAMES = [
  "bootstrapToken",
  "aescbcEncryptionSecret",
  "secretboxEncryptionSecret",
  "trustdInfo",
  "k8sAggregator",
  "k8sServiceAccount",
];

/** Converts a key of the YAML form to its property name in {@linkcode Bundle}. */
function properName(stored: string): string {
  return PROPER_NAMES.find((name) => name.toLowerCase() === stored) ?? stored;
}
