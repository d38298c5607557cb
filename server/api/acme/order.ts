// SPDX-License-Identifier: AGPL-3.0-or-later

/** Orders one certificate from an ACME CA, and answers its `http-01` challenges. @module */

import { AsyncLocalStorage } from "node:async_hooks";
import acme from "acme-client";
import { CodedError } from "../../../lib/base/errors.ts";
import { createHttpClient, fetchBuffered } from "../../../lib/base/http_client.ts";
import type { Logger } from "../../../lib/base/log.ts";
import { readKeyFile } from "../../../lib/base/text_file.ts";
import { plain } from "../../../lib/rpc/http1/routes.ts";
import { createRpcServer } from "../../../lib/rpc/server.ts";
import { listenTcp } from "../../../lib/rpc/stream/tcp.ts";
import type { Config } from "../../config/parse_config.ts";

const REQUEST_TIMEOUT_MS = 30_000;

/** The HTTP client and the abort signal of the order that makes a request. */
const transport = new AsyncLocalStorage<{ client: Deno.HttpClient; signal: AbortSignal }>();

interface LibraryRequest {
  readonly url?: string;
  readonly method?: string;
  readonly data?: string;
}

/**
 * Replaces the library's HTTP transport, which is global, cannot be canceled, and hides the cause
 * of a failed connection.
 */
async function send(config: LibraryRequest) {
  const { url = "", method = "get", data } = config;
  const order = transport.getStore();
  if (order === undefined) throw new CodedError("internal", "An ACME request belongs to no order");
  try {
    const reply = await fetchBuffered(url, {
      method: method.toUpperCase(),
      headers: { "content-type": "application/jose+json", "user-agent": "batuta" },
      body: data ?? null,
      client: order.client,
      signal: order.signal,
      redirect: "follow",
      timeoutMs: REQUEST_TIMEOUT_MS,
    });
    const { status, statusText, headers } = reply;
    const text = await reply.text();
    return { status, statusText, headers: Object.fromEntries(headers), data: text, config };
  } catch (cause) {
    throw new CodedError("unavailable", `Cannot reach the ACME CA at ${url}`, { cause });
  }
}

acme.axios.defaults.adapter = send as never;

/** Creates a private key in PEM, for an account or a certificate. */
export async function createKey(): Promise<string> {
  return (await acme.crypto.createPrivateEcdsaKey()).toString();
}

/** The inputs of an order. */
export interface Order {
  readonly settings: Config["acme"];
  readonly names: readonly string[];
  readonly accountKey: string;
  readonly log: Logger;
  readonly signal: AbortSignal;
}

/** Registers the account if necessary, and returns a new certificate chain and its key in PEM. */
export async function orderCertificate(
  { settings, names, accountKey, log, signal }: Order,
): Promise<{ certificate: string; key: string }> {
  const { directoryUrl, directoryCa, email, externalAccount: { keyId, hmacKey } } = settings;
  using client = createHttpClient(directoryCa && readKeyFile(directoryCa));
  const answers = new Map<string, string>();
  await using _server = serveChallenges(settings.bindAddress, answers, log);
  const key = await createKey();
  const [, csr] = await acme.crypto.createCsr({ altNames: [...names] }, key);
  const account = new acme.Client({
    directoryUrl,
    accountKey,
    ...(keyId !== undefined && hmacKey !== undefined &&
      { externalAccountBinding: { kid: keyId, hmacKey: hmacKey.reveal() } }),
    backoffMin: 500,
    backoffMax: 10_000,
    backoffAttempts: 20,
  });
  const ordering = transport.run({ client, signal }, () =>
    account.auto({
      csr,
      ...(email !== undefined && { email }),
      termsOfServiceAgreed: true,
      challengePriority: ["http-01"],
      // Behind NAT, the server often cannot reach its own public name.
      skipChallengeVerification: true,
      challengeCreateFn: (_, { type, token }, answer) => {
        if (type !== "http-01") return Promise.reject(new Error("the CA does not offer http-01"));
        answers.set(`/.well-known/acme-challenge/${token}`, answer);
        return Promise.resolve();
      },
      challengeRemoveFn: () => Promise.resolve(),
    }));
  return { certificate: await unlessAborted(ordering, signal), key };
}

/** The library's pauses between requests cannot be canceled, so a shutdown abandons the order. */
function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    signal.addEventListener("abort", abort);
    work.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
    if (signal.aborted) abort();
  });
}

function serveChallenges(
  { host, port }: Config["acme"]["bindAddress"],
  answers: ReadonlyMap<string, string>,
  log: Logger,
): AsyncDisposable {
  const listener = listenTcp({ hostname: host, port });
  const server = createRpcServer({
    services: [],
    log,
    http: {
      "/.well-known/*": ({ path }) => {
        const body = answers.get(path);
        return {
          contentType: "text/plain",
          ...body === undefined ? plain(404) : { status: 200, body },
        };
      },
    },
  });
  // If accepting fails, so does the validation, which is reported.
  const serving = server.serve(listener).catch(() => {});
  return {
    async [Symbol.asyncDispose]() {
      listener.close();
      server.close();
      await serving;
    },
  };
}
