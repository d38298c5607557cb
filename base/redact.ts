// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps secrets out of whatever is written or shown.
 *
 * @module
 */

/** What stands in place of a secret. */
export const REDACTED = "REDACTED";

/** A value that never prints itself. */
export class Secret<T = string> {
  readonly #value: T;

  constructor(value: T) {
    this.#value = value;
  }

  /** The value itself; call it only where it goes over a wire or into a computation. */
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
 * What carries secrets in a kernel command line: the token in a URL of `siderolink.api`, and those
 * arguments of Talos that hold a configuration, the way to one (`talos.config` and all below it) or
 * variables of the environment. A value ends before a quote, a backslash or white space, because the
 * text around it may be JSON; one in quotes may hold white space.
 */
const ARGUMENT = String.raw`talos\.(?:config(?:\.\w+){0,4}|environment)=`;
/** Go writes `&`, `<` and `>` into JSON by their numbers. */
const ESCAPE = String.raw`\\u[0-9a-f]{4}`;
const IN_QUOTES = String.raw`(?:[^"\\]+|${ESCAPE})+`;

/** Each has one group: what stands in front of the secret. */
const SECRET_PARAMETERS = [
  String.raw`(jointoken=)[^&"'\\\s]+`,
  // Quotes may stand around the value of a variable, around the value, or around the argument. One
  // that ends a text of JSON opens nothing.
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

/** The same for a single argument, whose value ends with it whatever it holds. */
export function redactArgument(text: string): string {
  return redactParameters(text.replace(WHOLE_ARGUMENT, `$1${REDACTED}`));
}

/** Replaces credentials and parameters of what was meant to be a URL, and may be none. */
export function redactUrl(text: string): string {
  return text.replace(/^(\w+:\/\/)?[^?]*@/, `$1${REDACTED}@`).replace(/\?.+/s, `?${REDACTED}`);
}
