// SPDX-License-Identifier: AGPL-3.0-or-later

/** Git's SSH transport, with public key authentication. @module */

import type { EventEmitter } from "node:events";
import type { Duplex, Readable } from "node:stream";
import { CodedError } from "../../lib/base/errors.ts";
import { describeHostKey, type GitUrl, type Remote, type Transport } from "./remote.ts";

/** The parts of the `ssh2` package that are used; it has no type declarations. */
interface Ssh2 {
  readonly Client: new () => SshClient;
  readonly utils: { parseKey(text: string): Error | { isPrivateKey(): boolean } | undefined };
}

interface SshClient extends EventEmitter {
  connect(options: object): void;
  exec(command: string, done: (error: Error | undefined, channel: SshChannel) => void): void;
  destroy(): void;
}

type SshChannel = Duplex & { readonly stderr: Readable };

/** The signature algorithms of each host key type, best first. None uses SHA-1. */
const HOST_KEY_ALGORITHMS: Readonly<Record<string, readonly string[]>> = {
  "ssh-ed25519": ["ssh-ed25519"],
  "ecdsa-sha2-nistp256": ["ecdsa-sha2-nistp256"],
  "ecdsa-sha2-nistp384": ["ecdsa-sha2-nistp384"],
  "ecdsa-sha2-nistp521": ["ecdsa-sha2-nistp521"],
  "ssh-rsa": ["rsa-sha2-512", "rsa-sha2-256"],
};

/** The runtime never frees the state of the other ciphers, which last for a whole connection. */
const CIPHERS = ["aes128-gcm@openssh.com", "aes256-gcm@openssh.com"];

const MAX_STDERR_LENGTH = 500;

async function loadSsh2(): Promise<Ssh2> {
  // The package reads `__dirname` while it loads, which the packed executable does not define.
  if (!("__dirname" in globalThis)) Reflect.set(globalThis, "__dirname", "/nonexistent");
  return (await import("ssh2")).default;
}

/** Throws `invalidArgument` unless the text is a private key that needs no passphrase. */
export async function checkPrivateKey(text: string): Promise<void> {
  const key = (await loadSsh2()).utils.parseKey(text);
  if (key !== undefined && !(key instanceof Error) && key.isPrivateKey()) return;
  throw new CodedError(
    "invalidArgument",
    'the SSH key must be a private key without a passphrase, as from "ssh-keygen -t ed25519"',
  );
}

/** Prefers the types of the trusted keys, because a server presents only one of its keys. */
function hostKeyAlgorithms(hostKeys: readonly string[]): string[] {
  const types = [...hostKeys.map((key) => key.split(" ")[0]), ...Object.keys(HOST_KEY_ALGORITHMS)];
  return [...new Set(types.flatMap((type) => HOST_KEY_ALGORITHMS[type ?? ""] ?? []))];
}

/** Starts `git-upload-pack` on the server. Aborting the signal closes the connection. */
export async function connectSsh(
  { user, host, port, path }: Extract<GitUrl, { scheme: "ssh" }>,
  { privateKey, hostKeys }: Remote,
  signal: AbortSignal,
): Promise<Transport> {
  const client = new (await loadSsh2()).Client();
  signal.throwIfAborted();
  const failure = Promise.withResolvers<never>();
  failure.promise.catch(() => {});
  const close = (): void => {
    failure.reject(new CodedError("unavailable", "the SSH connection was closed"));
    client.destroy();
  };
  signal.addEventListener("abort", close, { once: true });
  client.on("error", (error) => failure.reject(explain(error, user)));
  let hostKey = "";
  const hostVerifier = (key: Uint8Array): boolean => {
    hostKey = describeHostKey(key);
    if (hostKeys.length === 0 || hostKeys.some((known) => hostKey.endsWith(known))) return true;
    const message = `the host key of ${host} is ${hostKey}, not ${hostKeys.join(" or ")}`;
    failure.reject(new CodedError("failedPrecondition", message));
    return false;
  };
  const started = new Promise<SshChannel>((resolve, reject) => {
    client.on("close", () => reject(new CodedError("unavailable", "the SSH server disconnected")));
    client.once("ready", () => {
      try {
        client.exec(`git-upload-pack '${path}'`, (error, channel) => {
          if (error) reject(error);
          else resolve(channel);
        });
      } catch (error) {
        reject(error);
      }
    });
    const algorithms = {
      serverHostKey: hostKeyAlgorithms(hostKeys),
      cipher: CIPHERS,
      compress: ["none"],
    };
    client.connect({ host, port, username: user, privateKey, hostVerifier, algorithms });
  });
  const channel = await Promise.race([failure.promise, started]);
  const output = readOutput(channel, failure.promise);
  return {
    advertisement: output,
    hostKey,
    request: (body) => {
      channel.write(body);
      return Promise.resolve(output);
    },
    [Symbol.asyncDispose]: () => Promise.resolve(close()),
  };
}

function explain(cause: Error & { level?: string }, user: string): Error {
  if (cause.level !== "client-authentication") return cause;
  return new CodedError("unauthenticated", `the git server refused the SSH key for user "${user}"`);
}

/** Yields the command's output. The protocol never reads to its end, so an end is an error. */
async function* readOutput(
  channel: SshChannel,
  failed: Promise<never>,
): AsyncGenerator<Uint8Array> {
  let stderr = "";
  channel.stderr.on("data", (data) => stderr = (stderr + data).slice(0, MAX_STDERR_LENGTH));
  const closed = new Promise((resolve) => channel.once("close", resolve));
  const chunks = channel[Symbol.asyncIterator]();
  let isSilent = true;
  for (;;) {
    const { done, value } = await Promise.race([failed, chunks.next()]);
    if (done) break;
    isSilent = false;
    yield value;
  }
  await Promise.race([failed, closed]);
  throw new CodedError(
    isSilent ? "notFound" : "unavailable",
    `git-upload-pack ended on the git server: ${stderr.trim() || "no error message"}`,
  );
}
