// SPDX-License-Identifier: AGPL-3.0-or-later

/** Recognizes requests to a former URL of the API, and remembers their callers in memory. @module */

import { LRUCache } from "lru-cache";
import type { Principal } from "../../access/permissions/principal.ts";
import { redirect } from "../../access/sign_in/browser.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import type { HttpReply, HttpRequest } from "../../lib/rpc/http1/routes.ts";
import { headerOf } from "./browsers.ts";

/** The last request of one program and account to a former URL. */
export interface FormerClient {
  readonly identity: string;
  readonly isProvider: boolean;
  readonly program: string;
  readonly url: string;
  readonly timeMs: number;
}

/** Limits the memory that changing user agents can take. The oldest entries are dropped. */
const MAX_CLIENTS = 1_000;

/** The former URLs of the API port and of the Kubernetes proxy. */
export class FormerUrls {
  readonly #own: URL;
  readonly #former: readonly URL[];
  readonly #clients = new LRUCache<string, FormerClient>({ max: MAX_CLIENTS });

  constructor(own: string, former: readonly string[]) {
    this.#own = new URL(own);
    this.#former = former.map((url) => new URL(url)).filter(({ origin }) => origin !== own);
  }

  /** The former URL that a request was sent to. The ports of one former host count as one. */
  urlOf(authority: string | undefined): string | undefined {
    if (this.#former.length === 0) return undefined;
    const asked = URL.parse(`${this.#own.protocol}//${authority ?? ""}`);
    const isOther = asked?.hostname !== this.#own.hostname;
    return (this.#former.find(({ host }) => host === asked?.host) ??
      this.#former.find(({ hostname }) => isOther && hostname === asked?.hostname))?.origin;
  }

  /** The former URL of an HTTP request or a gRPC call. */
  urlOfCaller(caller: Caller & { readonly host?: string }): string | undefined {
    if (this.#former.length === 0) return undefined;
    return this.urlOf(caller.host ?? caller.authority ?? headerOf(caller, "host"));
  }

  /** Records an authenticated request to a former URL. */
  record(url: string, { identity, kind }: Principal, userAgent = ""): void {
    const program = /^[\w.-]{1,40}/.exec(userAgent)?.[0] ?? "";
    const key = JSON.stringify([identity, program, url]);
    const isProvider = kind === "provider";
    this.#clients.set(key, { identity, isProvider, program, url, timeMs: Date.now() });
  }

  /** The clients since the server started. */
  clients(): FormerClient[] {
    return [...this.#clients.values()].reverse();
  }

  /** Redirects a browser, because sessions, passkeys and SSO work only at the advertised URL. */
  redirectOf(request: HttpRequest): HttpReply | undefined {
    const isPage = request.method === "GET" &&
      /^\/(?:(?:ui|auth)(?:[/?]|$)|\?|$)/.test(request.path);
    if (!isPage || this.urlOfCaller(request) === undefined) return undefined;
    return redirect(this.#own.origin + request.path);
  }
}
