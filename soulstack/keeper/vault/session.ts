// SPDX-License-Identifier: AGPL-3.0-or-later

/** The HTTP client for Vault. It logs in and keeps its token renewed. @module */

import { CodedError, codeOf, type ErrorCode } from "../../../lib/base/errors.ts";
import {
  createReloadingClient,
  fetchBuffered,
  type ReloadingClient,
} from "../../../lib/base/http_client.ts";
import type { Logger } from "../../../lib/base/log.ts";
import { readTextFile } from "../../../lib/base/text_file.ts";
import type { Json } from "../../destiny/value.ts";
import type { KeeperConfig } from "../config/config.ts";

/** The fields of a secret or of a response. */
export type Fields = { [key: string]: Json };

/** The body of a Vault response. */
export interface Answer {
  readonly data?: Fields | null;
  readonly auth?: {
    readonly client_token: string;
    readonly lease_duration: number;
    readonly renewable: boolean;
  };
  readonly errors?: readonly string[];
}

const CODES: Readonly<Record<number, ErrorCode>> = {
  400: "invalidArgument",
  403: "permissionDenied",
};
const RETRY_SECONDS = 10;
const DAY_SECONDS = 86_400;

export class VaultSession {
  readonly #client: ReloadingClient;
  readonly #calls = new Set<AbortController>();
  #token = "";
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** The lifetime of the token at the login. */
  #leaseSeconds = 0;
  #replacing: Promise<void> | undefined;
  #isClosed = false;

  constructor(readonly config: KeeperConfig["vault"], readonly log: Logger) {
    this.#client = createReloadingClient(config.ca, { log });
  }

  async logIn(): Promise<void> {
    const { auth: { method, mount, role_id = "", secret_id_file = "" }, token } = this.config;
    let given = token?.reveal() ?? Deno.env.get("VAULT_TOKEN") ?? "";
    if (method === "approle") {
      const secret_id = readTextFile(secret_id_file).trim();
      const login = await this.#send("POST", `auth/${mount}/login`, "", { role_id, secret_id });
      given = login?.auth?.client_token ?? "";
    }
    if (!/^[!-~]+$/.test(given.trim())) {
      throw new CodedError(
        "invalidArgument",
        "There is no Vault token: set vault.token, VAULT_TOKEN or vault.auth",
      );
    }
    this.#token = given.trim();
    this.#renewWithin(this.#leaseSeconds = await this.#readSecondsLeft());
  }

  async #readSecondsLeft(): Promise<number> {
    const { ttl } = (await this.#send("GET", "auth/token/lookup-self", this.#token))?.data ?? {};
    if (typeof ttl === "number") return ttl;
    throw new CodedError("unavailable", `"${this.config.addr}" does not look like a Vault server`);
  }

  #renewWithin(seconds: number): void {
    clearTimeout(this.#timer);
    if (seconds === 0 || this.#isClosed) return;
    this.#timer = setTimeout(() =>
      this.#renew().catch((error) => {
        if (!this.#isClosed) this.log.warn("failed to renew the vault token", { error });
        this.#renewWithin(Math.min(seconds, RETRY_SECONDS));
      }), Math.min(seconds, DAY_SECONDS) * 500);
  }

  /**
   * Renews the token. AppRole logs in again only if that fails or the token nears its maximum TTL,
   * because a secret ID may expire or have a limited number of uses.
   */
  async #renew(): Promise<void> {
    const canLogIn = this.config.auth.method === "approle";
    let seconds = 0;
    try {
      const renewed = await this.#send("POST", "auth/token/renew-self", this.#token, {});
      seconds = renewed?.auth?.lease_duration ?? 0;
    } catch (error) {
      if (!canLogIn || codeOf(error) === "unavailable") throw error;
    }
    if (canLogIn && seconds <= this.#leaseSeconds / 2) await this.logIn();
    else this.#renewWithin(seconds);
  }

  /** Calls the Vault API. Returns `undefined` if a GET request gets status 404. */
  async call(method: string, path: string, body?: Json): Promise<Answer | undefined> {
    const token = this.#token;
    try {
      return await this.#send(method, path, token, body);
    } catch (error) {
      if (codeOf(error) !== "permissionDenied" || this.config.auth.method !== "approle") {
        throw error;
      }
      if (token === this.#token) {
        await (this.#replacing ??= this.#replaceInvalidToken().finally(() =>
          this.#replacing = undefined
        ));
      }
      if (token === this.#token) throw error;
      return await this.#send(method, path, this.#token, body);
    }
  }

  /** Logs in again if the token was revoked, but not if only its policy denied a request. */
  async #replaceInvalidToken(): Promise<void> {
    try {
      await this.#readSecondsLeft();
    } catch (error) {
      if (codeOf(error) !== "permissionDenied") throw error;
      await this.logIn().catch((cause) => {
        throw new CodedError("unavailable", "Cannot log in to Vault again", { cause });
      });
    }
  }

  async #send(
    method: string,
    path: string,
    token: string,
    body?: Json,
  ): Promise<Answer | undefined> {
    const { addr, timeout, namespace } = this.config;
    const stop = new AbortController();
    this.#calls.add(stop);
    let status: number, text: string;
    try {
      const response = await fetchBuffered(`${addr}/v1/${path}`, {
        method,
        client: this.#client,
        signal: stop.signal,
        timeoutMs: timeout,
        maxBytes: 64 << 20,
        // A standby redirects to the active node.
        redirect: "follow",
        headers: {
          ...(token === "" ? {} : { "x-vault-token": token }),
          ...(namespace === undefined ? {} : { "x-vault-namespace": namespace }),
        },
        body: body === undefined ? null : JSON.stringify(body),
      });
      [status, text] = [response.status, await response.text()];
    } catch (cause) {
      throw new CodedError("unavailable", `Cannot reach Vault at "${addr}"`, { cause });
    } finally {
      this.#calls.delete(stop);
    }
    if (status === 404 && method === "GET") return undefined;
    const answer = parseAnswer(text);
    if (status < 300 && answer !== undefined) return answer;
    const reason = answer?.errors?.join("; ").replace(/\s+/g, " ").trim() ?? "no reason given";
    throw new CodedError(
      CODES[status] ?? "unavailable",
      `Vault answers ${method} "${path}" with ${status}: ${reason}`,
      { details: { vaultStatus: status, vaultErrors: reason } },
    );
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    for (const call of this.#calls) call.abort();
    this.#client[Symbol.dispose]();
  }
}

/** Returns `undefined` for invalid JSON. The parser's error could quote a secret. */
function parseAnswer(text: string): Answer | undefined {
  try {
    return JSON.parse(text || "{}");
  } catch {
    return undefined;
  }
}
