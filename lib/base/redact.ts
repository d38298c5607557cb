// SPDX-License-Identifier: AGPL-3.0-or-later

/** Redacts secrets from logs, errors, URLs and kernel command lines. @module */

/** The text that replaces a secret. */
export const REDACTED = "REDACTED";

/** Wraps a secret so that it is redacted when printed or serialized. */
export class Secret<T = string> {
  readonly #value: T;

  constructor(value: T) {
    this.#value = value;
  }

  /** Returns the secret. Call it only to transmit the value or to compute with it. */
  reveal(): T {
    return this.#value;
  }

  toString(): string {
    return REDACTED;
  }

  toJSON(): string {
    return REDACTED;
  }

  [Symbol.for("Deno.customInspect")](): string {
    return REDACTED;
  }
}

/**
 * The kernel arguments that can contain secrets, besides the join token in `siderolink.api`:
 * `talos.config` and its subkeys, and `talos.environment`. A value ends before a quote, a backslash
 * or white space, because the surrounding text may be JSON. A quoted value may contain white space.
 */
const ARGUMENT = String.raw`talos\.(?:config(?:\.\w+){0,4}|environment)=`;
/** Go's JSON encoder writes `&`, `<` and `>` as Unicode escapes. */
const ESCAPE = String.raw`\\u[0-9a-f]{4}`;
const IN_QUOTES = String.raw`(?:[^"\\]+|${ESCAPE})+`;

/** Each pattern has one group: the text before the secret. */
const SECRET_PARAMETERS = [
  String.raw`(jointoken=)[^&"'\\\s]+`,
  // Quotes may enclose a variable's value, the argument's value, or the whole argument. A quote
  // that ends a JSON string does not open a quoted value.
  String.raw`(${ARGUMENT}\w+=\\?")(?![\s,}\]])${IN_QUOTES}`,
  String.raw`(${ARGUMENT}\\?"|"${ARGUMENT})${IN_QUOTES}`,
  String.raw`(${ARGUMENT})(?:[^"\\\s]+|${ESCAPE})+`,
].map((pattern) => new RegExp(pattern, "g"));

/** Replaces the values of arguments that carry secrets in a kernel command line or log text. */
export function redactParameters(text: string): string {
  if (!/jointoken=|talos\./.test(text)) return text;
  return SECRET_PARAMETERS.reduce((rest, pattern) => rest.replace(pattern, `$1${REDACTED}`), text);
}

const WHOLE_ARGUMENT = new RegExp(`^(${ARGUMENT}).+`, "s");

/**
 * Like {@linkcode redactParameters} for a single argument: its whole value is redacted, including
 * spaces and quotes.
 */
export function redactArgument(text: string): string {
  return redactParameters(text.replace(WHOLE_ARGUMENT, `$1${REDACTED}`));
}

/** Redacts the credentials and the query of a URL, which may be malformed. */
export function redactUrl(text: string): string {
  return text.replace(/^(\w+:\/\/)?[^?]*@/, `$1${REDACTED}@`).replace(/\?.+/s, `?${REDACTED}`);
}

/**
 * The start of a URL or a proxy variable, which may have no scheme, and the text that may be its
 * user and password. That text is consumed, so a search never reads it twice.
 */
const AUTHORITY = /(:\/\/|(?:https?|ftp|grpc|all)_proxy(?:=|: ))([^\s/]*)(?<!:(?=\/\/))/gi;

/** The colon of a secret's reference starts no password. */
const PASSWORD = /^((?:\$\(secret:[\w.@-]*\)|(?!\$\(secret:)[^:])*:)(?!\$\(secret:).+@/is;

/** Hides the passwords of all URLs in a text. A reference such as `$(secret:proxy)` stays. */
export function redactUrlPasswords(text: string): string {
  return text.replace(
    AUTHORITY,
    (_match, start: string, authority: string) =>
      start + authority.replace(PASSWORD, `$1${REDACTED}@`),
  );
}
