// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The saved contexts of `batuta ctl`. A context is a name for one server, with its CA and login.
 *
 * `logins.json` is keyed by the server's URL, so that a kubeconfig, which names the URL, does not
 * depend on names or on the current context.
 *
 * @module
 */

import type { PlainKey } from "../../../access/signature/signer.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { decodeLeniently } from "../../../lib/base/text_encoding.ts";
import { homeVariable, HOST, ownConfigFile } from "../../platform.ts";
import { replacePrivateFile, withFileLock } from "../../replace_file.ts";

/** The saved login for one server. */
export interface Login {
  /** The CA to trust, in PEM. */
  readonly ca?: string | undefined;
  readonly key?: LoginKey;
}

/** The key of a login. Up to 0.7.0 it was a PGP key in ASCII armor. */
export type LoginKey =
  & { readonly identity: string; readonly untilMs: number }
  & (PlainKey | { readonly armored: string });

/** A named server. */
export interface Context extends Login {
  readonly name: string;
  /** The normalized URL. */
  readonly server: string;
}

/** All contexts. No two have the same name or the same server. */
export interface Contexts {
  /** The server of the current context; the default for all commands. */
  readonly current?: string | undefined;
  readonly contexts: readonly Context[];
}

type Stored = Login & { readonly name?: string | undefined };

function findPath(): string | undefined {
  return ownConfigFile(HOST, "batuta", "logins.json");
}

/** Names a context after the server's host, and if that name is taken, also after its port. */
function defaultName(server: string, taken: readonly (string | undefined)[]): string {
  const [, address = "", port = ""] = /\/\/\W*(.*?)\W*:(\d+)$/.exec(server) ?? [];
  const host = address.replace(/[^\w.-]+/g, "-") || "server";
  for (let count = 0;; count++) {
    const name = [host, `${host}-${port}`][count] ?? `${host}-${port}-${count}`;
    if (!taken.includes(name)) return name;
  }
}

/** Parses `logins.json`, and names the entries that have no name. */
export function parseContexts(text: string, path: string): Contexts {
  let file: { current?: string; servers?: Record<string, Stored | null> } | null;
  try {
    file = JSON.parse(text);
  } catch {
    // Omit the parser's message, which could quote a private key.
    throw new CodedError(
      "dataLoss",
      `Cannot read "${path}": delete it and log in again; this file of saved logins is not valid JSON`,
    );
  }
  const entries = Object.entries(file?.servers ?? {});
  const taken = entries.map(([, stored]) => stored?.name);
  const contexts = entries.map(([server, stored]) => {
    const name = stored?.name ?? defaultName(server, taken);
    taken.push(name);
    return { ...stored, name, server };
  });
  return { current: file?.current, contexts };
}

/** Reads the saved contexts. A missing or unreadable file means none. */
export function readContexts(): Contexts {
  const path = findPath() ?? "";
  let bytes: Uint8Array;
  try {
    bytes = Deno.readFileSync(path);
  } catch {
    return { contexts: [] };
  }
  return parseContexts(decodeLeniently(bytes), path);
}

/** Changes the saved contexts. Concurrent commands do not lose each other's changes. */
export function updateContexts(change: (before: Contexts) => Contexts): void {
  const path = findPath();
  if (path === undefined) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot save the login: set ${homeVariable(HOST)} or XDG_CONFIG_HOME`,
    );
  }
  withFileLock(path, () => {
    const { current, contexts } = change(readContexts());
    const servers = Object.fromEntries(contexts.map(({ server, ...stored }) => [server, stored]));
    replacePrivateFile(path, `${JSON.stringify({ current, servers }, null, 2)}\n`);
  });
}

/** The context of a server, if it has one. */
export function findContextOf(server: string, saved = readContexts()): Context | undefined {
  return saved.contexts.find((context) => context.server === server);
}

/** @throws CodedError `notFound`, which lists the names. */
export function getContext(name: string, { contexts } = readContexts()): Context {
  const found = contexts.find((context) => context.name === name.trim());
  if (found !== undefined) return found;
  const advice = contexts.length === 0
    ? 'create one with "batuta ctl login URL"'
    : `the contexts are ${contexts.map(({ name }) => name).join(", ")}`;
  throw new CodedError("notFound", `Cannot find context "${name}"; ${advice}`);
}

/** The saved CA of a context, by default of the current one. */
export function getCa(name: string | undefined, saved = readContexts()): string {
  const context = name === undefined
    ? findContextOf(saved.current ?? "", saved)
    : getContext(name, saved);
  if (context?.ca) return context.ca;
  throw new CodedError(
    "notFound",
    context === undefined
      ? 'Cannot find a current context; name one, or run "batuta ctl login URL"'
      : `Context "${context.name}" has no CA of its own: it uses the system's CAs, so omit --cacert`,
  );
}

/** Throws unless the name is valid, and free or already that of this server. */
export function checkContextName(name: string, server: string, { contexts }: Contexts): void {
  if (!/^\w[\w.@-]{0,252}$/.test(name)) {
    throw new CodedError(
      "invalidArgument",
      `A context name has up to 253 ASCII letters, digits and "_.@-", and starts with a letter or digit: got "${name}"`,
    );
  }
  const other = contexts.find((context) => context.name === name && context.server !== server);
  if (other === undefined) return;
  throw new CodedError(
    "alreadyExists",
    `Context "${name}" already exists, for ${other.server}; choose another name, or delete that context`,
  );
}

/** Adds or replaces the context of a server. Without a name, it keeps or gets one. */
export function withContext(before: Contexts, server: string, stored: Stored): Contexts {
  const old = findContextOf(server, before);
  if (stored.name !== undefined) checkContextName(stored.name, server, before);
  const name = stored.name ?? old?.name ??
    defaultName(server, before.contexts.map(({ name }) => name));
  const context = { ...stored, name, server };
  const contexts = before.contexts.map((each) => each === old ? context : each);
  return { ...before, contexts: old === undefined ? [...contexts, context] : contexts };
}

/** Saves a login, and makes its context the current one. A logout leaves it no longer current. */
export function saveLogin(server: string, login: Stored): void {
  updateContexts((before) => {
    const other = before.current === server ? undefined : before.current;
    return { ...withContext(before, server, login), current: login.key ? server : other };
  });
}
