// SPDX-License-Identifier: AGPL-3.0-or-later

/** The value of a node token as machines keep it: `{"Fingerprint":"…","Token":"…"}`. @module */

interface NodeTokenValue {
  /** SHA-256 of the hardware that the token was made for; empty when it is not known. */
  readonly fingerprint: string;
  /** The random part; empty for what is no token. */
  readonly token: string;
}

/** Reads a value that may come from anybody. */
export function readNodeToken(value: string): NodeTokenValue {
  // Asked for each line of a kernel log; an exception costs more than the line.
  if (value === "") return { fingerprint: "", token: "" };
  try {
    const { Fingerprint, Token } = JSON.parse(value) as Record<string, unknown>;
    return { fingerprint: textOf(Fingerprint), token: textOf(Token) };
  } catch {
    return { fingerprint: "", token: "" };
  }
}

function textOf(value: unknown): string {
  return typeof value === "string" ? value : "";
}

/** What is compared of a machine's token: its random part, not the hardware's fingerprint. */
export function tokenInside(value: string): string {
  return readNodeToken(value).token;
}
