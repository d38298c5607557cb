// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Encodes and parses join tokens: either a plain secret, or data signed with a secret.
 *
 * Version 1 is signed with the default join token, version 2 with the infrastructure provider's own.
 * Version 3 also has labels for the machine, and names its signer: a provider or any join token.
 *
 * @module
 */

import { hmac } from "@noble/hashes/hmac.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { timingSafeEqual } from "node:crypto";
import { CodedError } from "../../lib/base/errors.ts";
import { fromStrictBase64 } from "./secrets/pem.ts";

/** Key of the signed data that names the infrastructure provider. */
export const INFRA_PROVIDER_KEY = "omni.sidero.dev/infra-provider-id";

/** Key of the signed data that names the machine request. */
export const MACHINE_REQUEST_KEY = "omni.sidero.dev/machine-request";

/** The format of a token. */
export type JoinTokenVersion = "plain" | "1" | "2" | "3";

/** The longest token of version 3. It must fit into a kernel command line. */
export const MAX_LABELED_TOKEN_LENGTH = 1024;

/** A parsed token. */
export interface JoinToken {
  readonly version: JoinTokenVersion;
  /** The token itself when it is plain, else empty. */
  readonly secret: string;
  readonly extraData: Readonly<Record<string, string>>;
  /** Empty before version 3. */
  readonly labels: Readonly<Record<string, string>>;
  /** In version 3: the {@linkcode signerFingerprint} of its join token; empty for a provider's. */
  readonly signer: string;
  /** Covers the data, and in version 3 the labels and the signer too. Empty for a plain token. */
  readonly signature: Uint8Array;
}

/** Signs data with a secret; without a version the token is the secret itself. */
export function encodeJoinToken(
  { secret, version = "plain", extraData = {}, labels = {} }: {
    readonly secret: string;
    readonly version?: JoinTokenVersion;
    readonly extraData?: Readonly<Record<string, string>>;
    /** Only for version 3. */
    readonly labels?: Readonly<Record<string, string>>;
  },
): string {
  if (version === "plain") return secret;
  const signer = version === "3" && !(INFRA_PROVIDER_KEY in extraData)
    ? signerFingerprint(secret)
    : "";
  const content = { version, extraData, labels, signer };
  const signature = sign(secret, content).toBase64();
  const body = `{${dataJson(content)}${signerJson(signer)},"signature":"${signature}"}`;
  return `v${version}:${new TextEncoder().encode(body).toBase64()}`;
}

const BASE_62 = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

/**
 * The name of a join token in the tokens that it signs: 16 digits of its SHA-256 in the base 62 of
 * Omni's client. From the last bit on, a digit takes six bits, or five if its bits 1 to 4 are set.
 */
export function signerFingerprint(secret: string): string {
  let bits = BigInt(`0x${sha256(new TextEncoder().encode(secret)).toHex()}`);
  let text = "";
  while (text.length < 16) {
    const width = (bits & 0b11110n) === 0b11110n ? 5 : 6;
    text += BASE_62.charAt(Number(BigInt.asUintN(width, bits)));
    bits >>= BigInt(width);
  }
  return text;
}

/**
 * Reads a token; a text without a known prefix is a plain one.
 *
 * @throws CodedError `invalidArgument` for a damaged signed token.
 */
export function parseJoinToken(token: string): JoinToken {
  const match = /^v([123]):/.exec(token);
  if (match === null) {
    return {
      version: "plain",
      secret: token,
      extraData: {},
      labels: {},
      signer: "",
      signature: new Uint8Array(),
    };
  }
  const version = match[1] as Exclude<JoinTokenVersion, "plain">;
  if (version === "3" && token.length > MAX_LABELED_TOKEN_LENGTH) {
    throw new CodedError(
      "invalidArgument",
      `Cannot read join token: it is longer than ${MAX_LABELED_TOKEN_LENGTH} characters`,
    );
  }
  let body: unknown;
  try {
    const bytes = fromStrictBase64(token.slice(3));
    body = JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(bytes));
  } catch {
    // The parser's error would quote the token.
    throw new CodedError(
      "invalidArgument",
      "Cannot read join token: want base64 of JSON after the version prefix",
    );
  }
  // The signature of an earlier version does not cover labels, so anyone could add them.
  return {
    version,
    secret: "",
    ...readBody(body),
    ...version !== "3" && { labels: {}, signer: "" },
  };
}

function isStringMap(data: unknown): boolean {
  return typeof data === "object" && !Array.isArray(data) &&
    Object.values(data ?? {}).every((value) => typeof value === "string");
}

function readBody(body: unknown): Omit<JoinToken, "version" | "secret"> {
  if (typeof body !== "object" || body === null || Array.isArray(body)) {
    throw new CodedError(
      "invalidArgument",
      "Cannot read join token: want a JSON object in the base64 text after the version prefix",
    );
  }
  const { extra_data: data = {}, labels = {}, token_fp: signer = "", signature = "" } =
    body as Record<string, unknown>;
  if (
    !isStringMap(data) || !isStringMap(labels) || typeof signer !== "string" ||
    typeof signature !== "string"
  ) {
    throw new CodedError(
      "invalidArgument",
      "Cannot read join token: data or signature is not a string in the JSON that the token encodes",
    );
  }
  try {
    return {
      extraData: { ...data as Record<string, string> },
      labels: { ...labels as Record<string, string> },
      signer,
      signature: fromStrictBase64(signature),
    };
  } catch {
    throw new CodedError("invalidArgument", "Cannot read join token: signature is not base64");
  }
}

/** Whether a token was made with this secret; compares in constant time. */
export function isJoinTokenValid(token: JoinToken, secret: string): boolean {
  if (token.version === "plain") {
    const encoder = new TextEncoder();
    // Hashing first makes the lengths equal, so the comparison does not leak the secret's length.
    return isSameSecret(sha256(encoder.encode(token.secret)), sha256(encoder.encode(secret)));
  }
  return token.signature.length > 0 && isSameSecret(token.signature, sign(secret, token));
}

type Content = Omit<JoinToken, "secret" | "signature">;

/** The first members of a token's JSON object. In version 3, the client writes no data as null. */
function dataJson({ version, extraData, labels }: Content): string {
  const isNull = version === "3" && Object.keys(extraData).length === 0;
  const data = `"extra_data":${isNull ? "null" : goJson(extraData)}`;
  return Object.keys(labels).length === 0 ? data : `${data},"labels":${goJson(labels)}`;
}

function signerJson(signer: string): string {
  return signer && `,"token_fp":${JSON.stringify(signer)}`;
}

function sign(secret: string, content: Content): Uint8Array<ArrayBuffer> {
  const payload = content.version === "3"
    ? `{${dataJson(content)},"version":"3"${signerJson(content.signer)}}`
    : goJson(content.extraData);
  const encoder = new TextEncoder();
  return new Uint8Array(hmac(sha256, encoder.encode(secret), encoder.encode(payload)));
}

function isSameSecret(left: Uint8Array, right: Uint8Array): boolean {
  return left.length === right.length && timingSafeEqual(left, right);
}

/** Encodes a string map as Go's JSON does: keys sorted, HTML special characters escaped. */
function goJson(data: Readonly<Record<string, string>>): string {
  const encode = (text: string) =>
    JSON.stringify(text).replace(
      /[<>&\u2028\u2029]/g,
      (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`,
    );
  const keys = Object.keys(data).sort();
  return `{${keys.map((key) => `${encode(key)}:${encode(data[key] ?? "")}`).join(",")}}`;
}
