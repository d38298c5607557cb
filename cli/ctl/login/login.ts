// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl login` and `logout`: create a key for the CLI and have the user confirm it in a browser. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { CA_PATH, fingerprintOf } from "../../../access/sign_in/ca_fingerprint.ts";
import { USER_KEY_LIFETIME_MS } from "../../../access/signature/public_key.ts";
import { LOGOUT_ENTRY, PROGRAM_ENTRY } from "../../../access/signature/signed_call.ts";
import { generatePlainKey } from "../../../access/signature/signer.ts";
import { childEnvironment } from "../../../lib/base/child_environment.ts";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { VERSION } from "../../../lib/base/version.ts";
import { SignInService } from "../../../proto/gen/batuta/sign_in_pb.ts";
import { AuthService } from "../../../proto/gen/omni/auth_pb.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { openHttpConnection, readText } from "../../../lib/rpc/http1/client.ts";
import { dialTcp } from "../../../lib/rpc/stream/tcp.ts";
import { wrapTlsClient } from "../../../lib/rpc/stream/tls.ts";
import { writeOutput } from "../../output_write.ts";
import { browserLaunch, HOST } from "../../platform.ts";
import { usageError } from "../../usage.ts";
import { type ConnectOptions, connectTo, loginOf } from "../connect.ts";
import { parseEndpoint, serverOf, serverOfUrl } from "../endpoint.ts";
import {
  checkContextName,
  findContextOf,
  type Login,
  readContexts,
  saveLogin,
} from "./contexts.ts";
import { findKeyVariable, openLogin } from "./credentials.ts";

/** Options of `login`. */
export interface LoginOptions extends ConnectOptions {
  readonly fingerprint?: string;
  readonly identity?: string;
  readonly role?: string;
  /** False for `--no-browser`. */
  readonly browser: boolean;
}

const TIMEOUT_MS = 10_000;
const MAX_CA_BYTES = 1024 * 1024;

/** Downloads the server's CA over an unverified connection, and verifies it by its fingerprint. */
async function fetchCa(server: string, given: string): Promise<string> {
  const wanted = given.toLowerCase().replace(/^sha256:|[:\s]/g, "");
  const { hostname, port, secure } = parseEndpoint(server);
  if (!secure || !/^[0-9a-f]{64}$/.test(wanted)) {
    throw usageError(
      "--fingerprint needs an https URL, and the 64 hex digits that the server printed at startup",
    );
  }
  const tcp = await dialTcp({ hostname, port, signal: AbortSignal.timeout(TIMEOUT_MS) });
  const timer = setTimeout(() => tcp.close(), TIMEOUT_MS);
  try {
    const name = /^[\d.]+$|:/.test(hostname) ? {} : { serverName: hostname };
    const stream = await wrapTlsClient(tcp, { ...name, insecure: true, alpn: ["http/1.1"] });
    const connection = openHttpConnection(stream, new URL(server).host);
    const reply = await connection.send({ method: "GET", target: CA_PATH });
    const pem = await readText(reply, MAX_CA_BYTES).finally(connection.close);
    if (fingerprintOf(pem) === wanted) return pem;
    const reason = reply.status === 200
      ? "its CA has a different fingerprint; this is another server, or the connection is being intercepted"
      : "it did not provide a CA; it is still starting, or it does not need --fingerprint";
    throw new CodedError("failedPrecondition", `Cannot trust ${server}: ${reason}`);
  } finally {
    clearTimeout(timer);
    tcp.close();
  }
}

function openBrowser(url: string): void {
  try {
    // The URL comes from the server. Parsing it encodes quotes and spaces.
    const { program, args } = browserLaunch(HOST, new URL(url).href);
    const streams = { stdin: "null", stdout: "null", stderr: "null" } as const;
    // On Windows, a child that is not detached ends with this process.
    const options = { args, clearEnv: true, env: childEnvironment(), detached: true, ...streams };
    new Deno.Command(program, options).spawn().unref();
  } catch {
    // No browser could be started. The user can still open the printed URL.
  }
}

/** Revokes the key of a login. A key that the server rejects is already invalid. */
async function revoke(server: string, { ca, key }: Login): Promise<void> {
  if (key === undefined || key.untilMs <= Date.now()) return;
  const signer = await openLogin(server, key);
  const channel = await connectTo(server, ca, signer);
  try {
    await createClient(AuthService, channel).revokePublicKey({ publicKeyId: signer.keyId }, {
      metadata: { [LOGOUT_ENTRY]: "1" },
    });
  } catch (error) {
    if (codeOf(error) !== "unauthenticated") throw error;
  } finally {
    channel.close();
  }
}

/** Logs in, and makes this server's context the current one. With a URL, `--context` names it. */
export async function runLogin(url: string | undefined, options: LoginOptions): Promise<void> {
  const { fingerprint, identity: email = "", role } = options;
  const given = url === undefined ? options.endpoint : serverOfUrl(url);
  const server = serverOf(given === undefined ? options : { endpoint: given });
  const name = options.context?.trim();
  if (name !== undefined) checkContextName(name, server, readContexts());
  const before = await loginOf(server, options);
  const ca = fingerprint === undefined ? before.ca : await fetchCa(server, fingerprint);
  const channel = await connectTo(server, ca);
  try {
    const nowMs = Date.now();
    const untilMs = nowMs + USER_KEY_LIFETIME_MS;
    const { publicPem: keyPem, ...key } = await generatePlainKey();
    const [notBefore, notAfter] = [timestampFromMs(nowMs), timestampFromMs(untilMs)];
    // Metadata must be printable ASCII.
    const program = `batuta ctl ${VERSION} on ${Deno.hostname().replace(/[^!-~]/gu, "?")}`;
    const { loginUrl, publicKeyId } = await createClient(AuthService, channel).registerPublicKey({
      publicKey: { plainKey: { keyPem, notBefore, notAfter } },
      identity: { email },
      ...(role === undefined ? {} : { role, skipUserRole: true }),
    }, { metadata: { [PROGRAM_ENTRY]: program } });
    console.error(`Confirm the key ${publicKeyId} in a browser:\n  ${loginUrl}`);
    if (options.browser && /^https?:\/\//.test(loginUrl)) openBrowser(loginUrl);
    const { identity } = await createClient(SignInService, channel).awaitKey({ publicKeyId });
    saveLogin(server, { name, ca, key: { identity, ...key, untilMs } });
    writeOutput(`logged in to ${server} as ${identity} until ${new Date(untilMs).toISOString()}\n`);
    console.error(`The current context is now "${findContextOf(server)?.name}"`);
  } finally {
    channel.close();
  }
  await revokeOrWarn(server, { ...before, ca });
  const variable = findKeyVariable();
  if (variable !== undefined) console.error(`${variable} is set and is used instead of this login`);
}

/** Revokes the key of a login that is being deleted, also if its server is gone. */
export async function revokeOrWarn(server: string, login: Login): Promise<void> {
  await revoke(server, login).catch((error) =>
    console.error(
      `The key was deleted locally, but could not be revoked and stays valid until it expires: ${
        formatError(error)
      }`,
    )
  );
}

/** Revokes and deletes the key, but keeps the server's CA. */
export async function runLogout(options: ConnectOptions): Promise<void> {
  const server = serverOf(options);
  const login = await loginOf(server, options);
  if (login.key === undefined) return writeOutput(`not logged in to ${server}\n`);
  await revokeOrWarn(server, login);
  saveLogin(server, { ca: login.ca });
  writeOutput(`logged out of ${server}\n`);
}
