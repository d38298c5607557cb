// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Creates CAs and signs certificates with the same X.509 profile as Talos.
 *
 * A CA is valid for ten years and has these extensions, in order: key usage (critical), extended
 * key usage, basic constraints (critical) and a random subject key identifier. A leaf certificate
 * has no basic constraints or subject key identifier, but has an authority key identifier.
 *
 * @module
 */

// @peculiar/x509 finds its implementations through decorators, which need this polyfill first.
import "reflect-metadata";
import * as x509 from "@peculiar/x509";
import { LRUCache } from "lru-cache";
import { limitConcurrency } from "../../../lib/base/concurrency_limit.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import {
  generateKey,
  keyFromPem,
  type KeyKind,
  keyToPem,
  type PrivateKey,
  signingAlgorithm,
  SUPPORTED_KEYS,
} from "./keys.ts";
import { decodeFirstPem, encodePem } from "./pem.ts";

/** Fills a buffer with random bytes; a parameter so that tests can fix it. */
export type RandomBytes = (length: number) => Uint8Array<ArrayBuffer>;

/** A certificate with its private key, both PEM under Talos's headers. */
export interface CertificateAndKey {
  readonly crt: string;
  readonly key: string;
}

/** The lifetime of a CA: 87,600 hours, as in Talos. */
export const CA_LIFETIME_MS = 87_600 * 3_600_000;

const OID_SUBJECT_KEY_IDENTIFIER = "2.5.29.14";
const OID_SUBJECT_ALTERNATIVE_NAME = "2.5.29.17";

const EXTENDED_USAGES = {
  serverAuth: "1.3.6.1.5.5.7.3.1",
  clientAuth: "1.3.6.1.5.5.7.3.2",
  /** Talos's own usage, which tells trustd from the API of any other machine. */
  trustdServer: "1.3.6.1.4.1.67497.1.1.1",
} as const;

/** By the name and the curve of a public key's algorithm. */
const KINDS: Readonly<Record<string, KeyKind>> = {
  "Ed25519": "ed25519",
  "ECDSA P-256": "ecdsa-p256",
  "ECDSA P-384": "ecdsa-p384",
  "RSASSA-PKCS1-v1_5": "rsa-4096",
};

/**
 * A certificate takes milliseconds of this thread between its WebCrypto calls, and hundreds of
 * clusters may need one at once. Keys are generated outside the limit, because RSA takes seconds.
 */
const limited = limitConcurrency(4);

/** The contents of a leaf certificate. */
export interface LeafProfile {
  /** Roles or groups. They are written as one multi-valued RDN. */
  readonly organizations?: readonly string[];
  readonly commonName?: string;
  readonly dnsNames?: readonly string[];
  readonly ipAddresses?: readonly string[];
  readonly usages: readonly ("digitalSignature" | "keyEncipherment")[];
  readonly extendedUsages: readonly (keyof typeof EXTENDED_USAGES)[];
  readonly notBeforeMs: number;
  readonly lifetimeMs: number;
}

/** The system's source of random bytes. */
export function systemRandom(length: number): Uint8Array<ArrayBuffer> {
  return crypto.getRandomValues(new Uint8Array(length));
}

/** Creates a self-signed CA. */
export async function createCa(
  { kind, organization, nowMs, lifetimeMs = CA_LIFETIME_MS, random = systemRandom }: {
    readonly kind: KeyKind;
    /** Subject organization; without one the subject is empty. */
    readonly organization?: string;
    readonly nowMs: number;
    readonly lifetimeMs?: number;
    readonly random?: RandomBytes;
  },
): Promise<CertificateAndKey> {
  const key = await generateKey(kind);
  const notBefore = wholeSeconds(nowMs);
  const certificate = await limited(() =>
    x509.X509CertificateGenerator.createSelfSigned({
      serialNumber: randomSerial(random),
      name: organization === undefined ? [] : [{ O: [organization] }],
      notBefore,
      notAfter: new Date(notBefore.getTime() + lifetimeMs),
      signingAlgorithm: signingAlgorithm(kind),
      keys: key,
      extensions: [
        new x509.KeyUsagesExtension(
          x509.KeyUsageFlags.digitalSignature | x509.KeyUsageFlags.keyCertSign,
          true,
        ),
        new x509.ExtendedKeyUsageExtension([
          EXTENDED_USAGES.serverAuth,
          EXTENDED_USAGES.clientAuth,
        ]),
        new x509.BasicConstraintsExtension(true, undefined, true),
        new x509.SubjectKeyIdentifierExtension(random(20).toHex()),
      ],
    }, crypto)
  );
  return { crt: certificateToPem(certificate), key: await keyToPem(key) };
}

/** Generates a key of the same type as the CA's key, and issues a certificate for it. */
export async function issueCertificate(
  ca: CertificateAndKey,
  profile: LeafProfile,
  random: RandomBytes = systemRandom,
): Promise<CertificateAndKey> {
  const key = await generateKey(issuerOf(ca.crt).kind);
  const signer = await limited(() => keyFromPem(ca.key));
  const crt = await limited(() => sign(ca.crt, signer, profile, key.publicKey, random));
  return { crt, key: await keyToPem(key) };
}

/**
 * Signs a certificate signing request. Only the public key comes from the request; the subject and
 * everything else come from the profile.
 */
export async function signRequest(
  ca: CertificateAndKey,
  request: CertificateRequest,
  profile: LeafProfile,
  random: RandomBytes = systemRandom,
): Promise<string> {
  return await limited(async () =>
    sign(ca.crt, await keyFromPem(ca.key), profile, request.publicKey, random)
  );
}

/** The contents of a certificate signing request. */
export interface CertificateRequest {
  readonly publicKey: x509.PublicKey;
  readonly commonName: string | undefined;
  readonly dnsNames: readonly string[];
  readonly ipAddresses: readonly string[];
}

/**
 * Reads a PEM certificate request and checks that its key signed it.
 *
 * @throws CodedError `invalidArgument` when the request is damaged or its signature is wrong.
 */
export async function parseRequest(pem: string): Promise<CertificateRequest> {
  try {
    const request = new x509.Pkcs10CertificateRequest(decodeFirstPem(pem).der);
    if (!await request.verify(crypto)) {
      throw new CodedError(
        "invalidArgument",
        "the signature does not match the key in the certificate signing request",
      );
    }
    const extension = request.getExtension(OID_SUBJECT_ALTERNATIVE_NAME);
    const names = extension instanceof x509.SubjectAlternativeNameExtension
      ? extension.names.items
      : [];
    return {
      publicKey: request.publicKey,
      commonName: request.subjectName.getField("CN")[0],
      dnsNames: names.filter(({ type }) => type === "dns").map(({ value }) => value),
      ipAddresses: names.filter(({ type }) => type === "ip").map(({ value }) => value),
    };
  } catch (cause) {
    throw new CodedError("invalidArgument", "Cannot read certificate request", { cause });
  }
}

/** Makes a key and a request for it, as a machine does. */
export async function createRequest(
  { kind, commonName, organizations, dnsNames = [], ipAddresses = [] }: {
    readonly kind: KeyKind;
    readonly commonName?: string;
    readonly organizations?: readonly string[];
    readonly dnsNames?: readonly string[];
    readonly ipAddresses?: readonly string[];
  },
): Promise<{ readonly csr: string; readonly key: string }> {
  const key = await generateKey(kind);
  const request = await x509.Pkcs10CertificateRequestGenerator.create({
    name: subjectName(organizations, commonName),
    keys: key,
    signingAlgorithm: signingAlgorithm(kind),
    extensions: subjectAlternativeNames(dnsNames, ipAddresses),
  }, crypto);
  return {
    csr: encodePem("CERTIFICATE REQUEST", new Uint8Array(request.rawData)),
    key: await keyToPem(key),
  };
}

/** Reads a PEM certificate. */
export function parseCertificate(pem: string): x509.X509Certificate {
  try {
    return new x509.X509Certificate(decodeFirstPem(pem).der);
  } catch (cause) {
    throw new CodedError("invalidArgument", "Cannot read certificate", { cause });
  }
}

/**
 * The kind of key in a CA's certificate.
 *
 * @param name The CA in a sentence, such as "the Talos CA".
 * @throws CodedError `invalidArgument` for a kind with which Batuta can neither sign nor connect.
 */
export function caKindOf(crt: string, name = "the CA"): KeyKind {
  const algorithm: Algorithm & Partial<EcKeyAlgorithm> = parseCertificate(crt).publicKey.algorithm;
  const type = `${algorithm.name} ${algorithm.namedCurve ?? ""}`.trim();
  const kind = KINDS[type];
  if (kind !== undefined) return kind;
  const advice = type.startsWith("ML-DSA")
    ? '; "talosctl rotate-ca --kubernetes=false --with-pqc=false" replaces a post-quantum Talos CA'
    : "";
  throw new CodedError(
    "invalidArgument",
    `Cannot use ${name}: its key is of type ${type}, and ${SUPPORTED_KEYS}${advice}`,
  );
}

async function sign(
  caCrt: string,
  signer: PrivateKey,
  profile: LeafProfile,
  publicKey: x509.PublicKeyType,
  random: RandomBytes,
): Promise<string> {
  const issuer = issuerOf(caCrt);
  const notBefore = wholeSeconds(profile.notBeforeMs);
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: randomSerial(random),
    subject: subjectName(profile.organizations, profile.commonName),
    issuer: issuer.name,
    notBefore,
    notAfter: new Date(notBefore.getTime() + profile.lifetimeMs),
    signingAlgorithm: signingAlgorithm(signer.kind),
    signingKey: signer.privateKey,
    publicKey,
    extensions: leafExtensions(profile, issuer),
  }, crypto);
  return certificateToPem(certificate);
}

/** The parts of a CA's certificate that each of its leaf certificates repeats. */
interface Issuer {
  readonly kind: KeyKind;
  readonly name: x509.Name;
  readonly keyIdentifier: readonly x509.Extension[];
  /** By the usages of a profile. */
  readonly usages: Map<string, readonly x509.Extension[]>;
}

/** By PEM text. The workers of a cluster ask together, and ASN.1 costs more than the signature. */
const ISSUERS = new LRUCache<string, Issuer>({ max: 32 });

function issuerOf(caCrt: string): Issuer {
  const known = ISSUERS.get(caCrt);
  if (known !== undefined) return known;
  const certificate = parseCertificate(caCrt);
  const key = certificate.getExtension<x509.SubjectKeyIdentifierExtension>(
    OID_SUBJECT_KEY_IDENTIFIER,
  );
  const keyIdentifier = key === null ? [] : [new x509.AuthorityKeyIdentifierExtension(key.keyId)];
  const issuer = {
    kind: caKindOf(caCrt),
    name: certificate.subjectName,
    keyIdentifier,
    usages: new Map(),
  };
  ISSUERS.set(caCrt, issuer);
  return issuer;
}

function leafExtensions(profile: LeafProfile, issuer: Issuer): x509.Extension[] {
  const key = [...profile.usages, ...profile.extendedUsages].join();
  const usages = issuer.usages.get(key) ?? usageExtensions(profile);
  issuer.usages.set(key, usages);
  return [
    ...usages,
    ...issuer.keyIdentifier,
    ...subjectAlternativeNames(profile.dnsNames ?? [], profile.ipAddresses ?? []),
  ];
}

function usageExtensions(profile: LeafProfile): x509.Extension[] {
  const usages = profile.usages.reduce((flags, usage) => flags | x509.KeyUsageFlags[usage], 0);
  const extendedUsages = profile.extendedUsages.map((usage) => EXTENDED_USAGES[usage]);
  return [
    new x509.KeyUsagesExtension(usages, true),
    new x509.ExtendedKeyUsageExtension(extendedUsages),
  ];
}

function subjectName(
  organizations: readonly string[] | undefined,
  commonName: string | undefined,
): x509.JsonName {
  return [
    ...(organizations === undefined || organizations.length === 0
      ? []
      : [{ O: [...organizations] }]),
    ...(commonName === undefined ? [] : [{ CN: [commonName] }]),
  ];
}

function subjectAlternativeNames(
  dnsNames: readonly string[],
  ipAddresses: readonly string[],
): x509.Extension[] {
  if (dnsNames.length + ipAddresses.length === 0) return [];
  return [
    new x509.SubjectAlternativeNameExtension([
      ...dnsNames.map((value) => ({ type: "dns" as const, value })),
      ...ipAddresses.map((value) => ({ type: "ip" as const, value })),
    ]),
  ];
}

function certificateToPem(certificate: x509.X509Certificate): string {
  return encodePem("CERTIFICATE", new Uint8Array(certificate.rawData));
}

function wholeSeconds(timeMs: number): Date {
  return new Date(Math.floor(timeMs / 1000) * 1000);
}

/** A positive number of at most 128 bit, in hexadecimal. */
function randomSerial(random: RandomBytes): string {
  const hex = random(16).toHex().replace(/^(00)+/, "");
  if (hex === "") return "01";
  // DER integers are signed: a leading zero keeps the number positive.
  return hex >= "8" ? `00${hex}` : hex;
}
