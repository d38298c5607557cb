// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads the state encryption keys from the configured environment variables, systemd credentials
 * or files.
 *
 * @module
 */

import { join } from "node:path";
import { CodedError } from "../../lib/base/errors.ts";
import { Secret } from "../../lib/base/redact.ts";
import { readKeyFile } from "../../lib/base/text_file.ts";

/** Where a key comes from; exactly one source is given. */
export interface KeySource {
  readonly env?: string | undefined;
  readonly credential?: string | undefined;
  readonly file?: string | undefined;
}

/** The keys of the state, 32 bytes each. */
export interface StateKeys {
  /** The key that encrypts new data; absent for an in-memory state without a key. */
  readonly current: Secret<Uint8Array> | undefined;
  /** Earlier keys, used only to decrypt existing data. */
  readonly previous: readonly Secret<Uint8Array>[];
}

/** The environment that keys come from. */
export interface KeyEnvironment {
  readonly env: (name: string) => string | undefined;
  readonly readFile: (path: string) => string;
}

/** The environment of the process. */
const processKeyEnvironment: KeyEnvironment = {
  env: (name) => Deno.env.get(name),
  readFile: readKeyFile,
};

/**
 * Fetches all keys.
 *
 * @throws CodedError `invalidArgument` naming the source and what is wrong with it, never the value.
 */
export function readStateKeys(
  sources: KeySource & { readonly previous: readonly KeySource[] },
  environment: KeyEnvironment = processKeyEnvironment,
): StateKeys {
  const none = (sources.env ?? sources.credential ?? sources.file) === undefined;
  return {
    current: none ? undefined : readKey("state.key", sources, environment),
    previous: sources.previous.map((source, index) =>
      readKey(`state.key.previous[${index}]`, source, environment)
    ),
  };
}

function readKey(
  path: string,
  { env, credential, file }: KeySource,
  environment: KeyEnvironment,
): Secret<Uint8Array> {
  if (env !== undefined) {
    const text = environment.env(env);
    if (text === undefined) throw refuse(`${path}.env`, `variable "${env}" is not set`);
    return decodeKey(`${path}.env`, `variable "${env}"`, text);
  }
  if (file !== undefined) return loadKey(`${path}.file`, `file "${file}"`, file, environment);
  const name = credential ?? "";
  const directory = environment.env("CREDENTIALS_DIRECTORY");
  if (directory === undefined) {
    throw refuse(`${path}.credential`, "the service manager passed no credentials directory");
  }
  if (name.includes("/")) {
    throw refuse(`${path}.credential`, `"${name}" is not a valid credential name`);
  }
  const what = `credential "${name}"`;
  return loadKey(`${path}.credential`, what, join(directory, name), environment);
}

function loadKey(
  path: string,
  what: string,
  file: string,
  environment: KeyEnvironment,
): Secret<Uint8Array> {
  let text: string;
  try {
    text = environment.readFile(file);
  } catch (cause) {
    throw refuse(path, `${what} cannot be read`, cause);
  }
  return decodeKey(path, what, text);
}

function decodeKey(path: string, what: string, text: string): Secret<Uint8Array> {
  const bytes = decodeBase64(text.trim());
  if (bytes?.length === 32) return new Secret(bytes);
  throw refuse(
    path,
    `${what} must hold 32 bytes in base64, as from "head -c 32 /dev/urandom | base64"`,
  );
}

function decodeBase64(text: string): Uint8Array | undefined {
  try {
    return Uint8Array.fromBase64(text);
  } catch {
    return undefined;
  }
}

function refuse(path: string, problem: string, cause?: unknown): CodedError {
  const message = `Cannot read the encryption key of the state from ${path}: ${problem}`;
  return new CodedError("invalidArgument", message, cause === undefined ? {} : { cause });
}
