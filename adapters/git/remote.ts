// SPDX-License-Identifier: AGPL-3.0-or-later

/** The address and credentials of a repository, and the interface of its transports. @module */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { CodedError } from "../../lib/base/errors.ts";

/** A parsed repository URL. */
export type GitUrl =
  | { readonly scheme: "https"; readonly href: string }
  | {
    readonly scheme: "ssh";
    readonly user: string;
    readonly host: string;
    readonly port: number;
    readonly path: string;
  };

/** A repository. Empty strings mean that a value is not set. */
export interface Remote {
  readonly url: string;
  readonly username: string;
  readonly password: string;
  /** PEM certificates that are trusted in addition to the public CAs. */
  readonly ca: string;
  readonly privateKey: string;
  /** Results of {@linkcode parseHostKeys}. If there are none, any host key is accepted. */
  readonly hostKeys: readonly string[];
}

/** A connection to `git upload-pack`. */
export interface Transport extends AsyncDisposable {
  /** The list of refs that the server sends first. */
  readonly advertisement: AsyncIterator<Uint8Array>;
  /** The key that an SSH server presented, in the form of {@linkcode describeHostKey}. */
  readonly hostKey?: string;
  /** Sends the only request of the connection, and returns the response. */
  request(body: Uint8Array<ArrayBuffer>): Promise<AsyncIterator<Uint8Array>>;
}

const SCP_FORM = /^([\w.-]+)@(\[[0-9a-fA-F:.]+\]|[\w.-]+):(.+)$/;

function invalidUrl(rule: string): CodedError {
  // The URL is not shown, because it may contain a password.
  return new CodedError("invalidArgument", `the repository URL ${rule}`);
}

function sshUrl(user: string, host: string, port: number, path: string): GitUrl {
  // The path becomes an argument of a command on the git server.
  if (!/^[\w/~.][\w/~.+@=% -]*$/.test(path) || path === "/") {
    throw invalidUrl('needs a path of letters, digits, spaces and "/~._+@=%-"');
  }
  return { scheme: "ssh", user, host: host.replace(/^\[(.*)\]$/, "$1"), port, path };
}

/** Parses `https://host/path`, `ssh://user@host[:port]/path` or `user@host:path`. */
export function parseGitUrl(text: string): GitUrl {
  const [, user, host, path] = SCP_FORM.exec(text) ?? [];
  if (user && host && path) return sshUrl(user, host, 22, path);
  const url = URL.parse(text);
  if (url === null || url.hostname === "" || !["https:", "ssh:"].includes(url.protocol)) {
    throw invalidUrl("must be https://HOST/PATH, ssh://USER@HOST/PATH or USER@HOST:PATH");
  }
  if (url.search !== "" || url.hash !== "") throw invalidUrl('must not contain "?" or "#"');
  // The clone URL of Azure DevOps repeats the organization as a user name.
  if (url.hostname === "dev.azure.com" && url.username === url.pathname.split("/")[1]) {
    url.username = "";
  }
  if (url.password !== "" || url.protocol === "https:" && url.username !== "") {
    throw invalidUrl("must not contain credentials; pass them separately");
  }
  if (url.protocol === "https:") {
    return { scheme: "https", href: url.origin + url.pathname.replace(/\/$/, "") };
  }
  // Like git, decode the path of a URL, but send that of the short form as it is.
  const remotePath = url.pathname.replace(
    /%([0-7][\da-f])/gi,
    (_, code) => String.fromCharCode(parseInt(code, 16)),
  ).replace(/^\/~/, "~");
  return sshUrl(url.username || "git", url.hostname, Number(url.port || 22), remotePath);
}

/** The type and fingerprint of a public key in SSH's wire format: `ssh-ed25519 SHA256:…`. */
export function describeHostKey(key: Uint8Array): string {
  const type = new TextDecoder().decode(key.subarray(4, 4 + (key[3] ?? 0)));
  return `${type} SHA256:${createHash("sha256").update(key).digest("base64").replace(/=$/, "")}`;
}

const KEY_TYPE = "(ssh-ed25519|ssh-rsa|ecdsa-sha2-nistp(?:256|384|521))";
const PUBLIC_KEY = new RegExp(`(?:^|\\s)${KEY_TYPE}\\s+(AAAA[A-Za-z0-9+/]+=*)(?:\\s|$)`);
const FINGERPRINT = new RegExp(`(?:${KEY_TYPE} )?SHA256:[A-Za-z0-9+/]{43}(?=[=\\s]|$)`);

/**
 * Parses public keys, lines of `ssh-keyscan` and SHA256 fingerprints, one on each line.
 *
 * @returns Fingerprints, each after its key type if that is known.
 */
export function parseHostKeys(text: string): string[] {
  const lines = text.split("\n").map((line) => line.trim());
  return lines.filter((line) => line !== "" && !line.startsWith("#")).map((line) => {
    const key = line.startsWith("@") ? undefined : PUBLIC_KEY.exec(line)?.[2];
    const parsed = key ? describeHostKey(Buffer.from(key, "base64")) : FINGERPRINT.exec(line)?.[0];
    if (parsed !== undefined) return parsed;
    throw new CodedError(
      "invalidArgument",
      'a host key must be a public key, a line from "ssh-keyscan" or a fingerprint "SHA256:…"',
    );
  });
}
