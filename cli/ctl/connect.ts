// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The connection of `batuta ctl` to a running server.
 *
 * @module
 */

import { visible } from "../../lib/base/control_characters.ts";
import { WARNING_HEADER } from "../../lib/rpc/grpc/metadata.ts";
import type { Subjects } from "./rollout/subjects.ts";
import type { Signer } from "../../access/signature/signer.ts";
import { CodedError, codeOf, detailOf } from "../../lib/base/errors.ts";
import { sh } from "../../lib/base/shell.ts";
import { readKeyFile } from "../../lib/base/text_file.ts";
import { createRemoteState } from "../../lib/cosi/remote/client.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { formatHostPort } from "../../lib/lang/host_port.ts";
import { type Channel, createChannel } from "../../lib/rpc/client.ts";
import type { ByteStream } from "../../lib/rpc/stream/stream.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import {
  type Endpoint,
  parseEndpoint,
  type Selection,
  selectServer,
  serverOf,
} from "./endpoint.ts";
import type { KeptChannel } from "./kept_channel.ts";
import { findContextOf, getContext, type Login } from "./login/contexts.ts";
import { findKeyCa, findKeyVariable, findSigner, openLogin } from "./login/credentials.ts";

/** The options that select a server. */
export type ConnectOptions = {
  /** Set for a command with `--wait`. */
  readonly subjects?: Subjects | undefined;
  /** Set for a command that has steps after its action. */
  readonly keptChannel?: KeptChannel | undefined;
  /** Replaces the network for a server in the same process. No command line can set it. */
  readonly openLocalChannel?: (() => Channel) | undefined;
  readonly endpoint?: string | undefined;
  /** The name of a saved context. */
  readonly context?: string | undefined;
  /** File with the CA certificates that verify the server. */
  readonly ca?: string | undefined;
};

async function dial(endpoint: Endpoint, ca: string | undefined, signal: AbortSignal) {
  const { hostname, port, secure } = endpoint;
  const stream: ByteStream = await dialTcp({ hostname, port, signal });
  if (!secure) return stream;
  const { wrapTlsClient } = await import("../../lib/rpc/stream/tls.ts");
  const { isIP } = await import("node:net");
  return await wrapTlsClient(stream, {
    ...(isIP(hostname) === 0 ? { serverName: hostname } : { verifyAddress: hostname }),
    ...(ca === undefined ? {} : { ca }),
  });
}

/** The saved login for a server. A CA file from the options overrides the saved CA. */
export async function loginOf(server: string, options: ConnectOptions): Promise<Login> {
  const login = findContextOf(server) ?? {};
  const path = options.ca ?? Deno.env.get("BATUTA_CA");
  if (!path || !server.startsWith("https:")) return login;
  const ca = await Promise.try(readKeyFile, path).catch((cause) => {
    throw new CodedError("notFound", `Cannot read the CA file "${path}"`, { cause });
  });
  return { ...login, ca };
}

/** A command may open several connections, and prints the server's warning once. */
let lastWarning: string | undefined;

/**
 * Connects and trusts the CA certificates in `ca` (PEM); the caller closes the channel.
 *
 * @param selection What selected the server, for the error.
 * @throws CodedError `unavailable` with advice when the server is unreachable.
 */
export async function connectTo(
  server: string,
  ca?: string,
  signer?: Signer,
  selection?: Selection,
): Promise<Channel> {
  const target = parseEndpoint(server);
  const { hostname, port, secure } = target;
  const channel = createChannel({
    dial: (signal) => dial(target, ca, signal),
    authority: formatHostPort({ host: hostname, port }),
    scheme: secure ? "https" : "http",
    // Includes loading the TLS code and the CA store, which takes seconds on a busy machine.
    dialTimeoutMs: 20_000,
    keepaliveMs: 30_000,
    trustsAlpn: true,
    sign: signer?.sign,
    onReplyHeaders: (headers) => {
      const warning = headers.get(WARNING_HEADER);
      if (typeof warning !== "string" || warning === lastWarning) return;
      lastWarning = warning;
      console.error(`Warning: ${visible(warning)}`);
    },
  });
  try {
    await channel.connect();
    return channel;
  } catch (cause) {
    channel.close();
    throw codeOf(cause) === "unavailable" ? unreachable(selection ?? { server }, cause) : cause;
  }
}

/**
 * Connects with only what a context has saved, so that credentials in the environment never reach
 * another server than the one they are for. The caller closes the channel.
 */
export async function connectToContext(name: string, caFile?: string): Promise<Channel> {
  const { server, ca: saved, key } = getContext(name);
  const ca = caFile ? (await loginOf(server, { ca: caFile })).ca : saved;
  return await connectTo(server, ca, key && await openLogin(server, key));
}

/** Runs `work` on a connection from {@linkcode connectToContext}. */
export async function withContextState<T>(
  name: string,
  work: (state: State, channel: Channel) => Promise<T>,
): Promise<T> {
  const channel = await connectToContext(name);
  try {
    return await work(createRemoteState(channel), channel);
  } finally {
    channel.close();
  }
}

/** Whether `--context` names a login, which as an option comes before the environment. */
function usesOwnLogin({ context }: ConnectOptions): boolean {
  return context !== undefined && getContext(context).key !== undefined;
}

/** Connects using the options, the environment and the saved logins; see {@linkcode connectTo}. */
export async function openChannel(options: ConnectOptions): Promise<Channel> {
  if (options.openLocalChannel !== undefined) return options.openLocalChannel();
  const selection = selectServer(options);
  const { server } = selection;
  if (usesOwnLogin(options)) return await connectToContext(options.context ?? "", options.ca);
  const login = await loginOf(server, options);
  const signer = await findSigner(server, login);
  const keyCa = login.ca === undefined ? await findKeyCa() : undefined;
  try {
    return await connectTo(server, login.ca ?? keyCa, signer, selection);
  } catch (error) {
    if (keyCa === undefined || detailOf(error, "connectFailure") !== "tls") throw error;
    // The key stays usable after the server gets a certificate from a public CA.
    return await connectTo(server, undefined, signer, selection);
  }
}

/** Connects, runs `work` with the server's state, and closes or keeps the connection. */
export async function withState<T>(
  options: ConnectOptions,
  work: (state: State, channel: Channel) => Promise<T>,
): Promise<T> {
  const { subjects, keptChannel } = options;
  const channel = Object.assign(keptChannel?.take() ?? await openChannel(options), { subjects });
  try {
    const result = await work(Object.assign(createRemoteState(channel), { subjects }), channel);
    if (keptChannel === undefined) channel.close();
    else keptChannel.keep(channel);
    return result;
  } catch (cause) {
    channel.close();
    if (codeOf(cause) !== "unauthenticated") throw cause;
    if (findKeyVariable() !== undefined && !usesOwnLogin(options)) throw cause;
    const message = `Not logged in; run "${sh`batuta ctl login ${serverOf(options)}`}"`;
    throw new CodedError("unauthenticated", message, { cause });
  }
}

function unreachable(
  { server, variable, isCurrentContext }: Selection,
  cause: unknown,
): CodedError {
  const failure = detailOf(cause, "connectFailure");
  const advice = failure === "tls"
    ? 'if the server uses a self-signed CA, run the "ctl login --fingerprint" command that it printed at startup, which an Admin also gets from "ctl user link", or pass --ca'
    : server.startsWith("http:") && failure === "closed"
    ? 'a server with authentication requires https: run the "ctl login" command that it printed at startup'
    : 'check that "batuta serve" or "batuta lab" is running and listens on this address ' +
      "(api.bindAddress), or choose another server with --endpoint";
  const why = isCurrentContext
    ? ` (from your current context "${findContextOf(server)?.name}"; see "batuta ctl context list")`
    : variable !== undefined && variable !== "BATUTA_ENDPOINT"
    ? ` (${variable} is set)`
    : "";
  return new CodedError("unavailable", `Cannot reach the server at ${server}${why}; ${advice}`, {
    cause,
  });
}
