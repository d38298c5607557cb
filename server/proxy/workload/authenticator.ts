// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Authenticates browsers for exposed services.
 *
 * Services are untrusted, so they never see the API's cookie. The browser is redirected to the API,
 * returns with a single-use code that is bound to it, and gets a cookie for that service's host
 * only. The cookie carries no permissions: session and role are checked on each request.
 *
 * @module
 */

import { createHmac, randomBytes } from "node:crypto";
import { ANONYMOUS, type Principal } from "../../../access/permissions/principal.ts";
import {
  browserReply,
  findCookie,
  formatCookie,
  redirect,
} from "../../../access/sign_in/browser.ts";
import type { Confirmations } from "../../../access/sign_in/confirmations.ts";
import { findSession, findSessionByHash } from "../../../access/sign_in/sessions.ts";
import { auditSignIn, type SignInContext } from "../../../access/sign_in/site.ts";
import { hashOf, newToken, Tickets } from "../../../access/sign_in/tickets.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { listResources } from "../../../lib/cosi/typed.ts";
import { ExposedService } from "../../../resources/kubernetes/services.ts";
import { LABEL_CLUSTER, LABEL_SERVICE_ALIAS } from "../../../resources/labels.ts";
import type { Caller } from "../../../lib/rpc/grpc/caller.ts";
import type { HttpReply, HttpRequest } from "../../../lib/rpc/http1/routes.ts";
import type { Authorizer } from "../../api/authorizer.ts";

/** The path on the API's host that grants access to a service. */
export const GRANT_PATH = "/auth/workload";
const ENTER_PATH = "/.batuta/enter";

const COOKIE_MS = 8 * 3_600_000;
const SIGN_IN_MS = 10 * 60_000;

/** An exposed service. */
export interface Workload {
  readonly id: string;
  readonly cluster: string;
  readonly port: number;
}

/** An authorized request. */
export interface AuthorizedRequest extends Workload {
  readonly alias: string;
  readonly origin: string;
  readonly cookie: string;
}

/** A redirect that the browser must follow first. */
export interface AuthRedirect {
  readonly location: string;
  readonly cookie: string;
}

/** The dependencies of {@linkcode WorkloadAuthenticator}. */
export interface WorkloadAuthenticatorOptions extends SignInContext {
  readonly authorizer: Authorizer;
  readonly confirmations: Pick<Confirmations, "ask">;
  /** The scheme, domain and port under which services are exposed. */
  readonly origin: string;
}

/** Authorizes browser requests. */
export class WorkloadAuthenticator {
  readonly #options: WorkloadAuthenticatorOptions;
  // After a server restart, browsers are redirected again and get a new cookie without a prompt.
  readonly #key = randomBytes(32);
  readonly #codes: Tickets<Record<"alias" | "browser" | "path" | "cookie", string>>;

  constructor(options: WorkloadAuthenticatorOptions) {
    this.#options = options;
    this.#codes = new Tickets(options.clock, 60_000);
  }

  /** Authorizes a request. Unauthenticated clients cannot find out which services exist. */
  admit(
    host: string,
    target: string,
    caller: Pick<Caller, "metadata">,
  ): AuthorizedRequest | AuthRedirect {
    const { hostname } = new URL(this.#options.origin);
    const [, alias = "", domain] =
      /^([a-z0-9-]{1,63})\.([^:]+)(?::\d+)?$/.exec(host.toLowerCase()) ?? [];
    if (domain !== hostname) {
      throw new CodedError(
        "notFound",
        `Unknown host name: exposed Services are at NAME.${hostname}`,
      );
    }
    const origin = this.#originOf(alias);
    const nonce = /^[\w-]{43}$/.exec(findCookie(origin, "visitor", caller) ?? "")?.[0] ??
      newToken();
    if (target.startsWith(`${ENTER_PATH}?`)) {
      const code = this.#codes.take(target.slice(ENTER_PATH.length + 1));
      if (code?.alias !== alias || code.browser !== hashOf(nonce)) {
        throw new CodedError(
          "permissionDenied",
          `This sign-in link is used up or is for another browser: open ${origin} again, with cookies allowed`,
        );
      }
      return {
        location: origin + code.path,
        cookie: formatCookie(origin, "visit", code.cookie, COOKIE_MS),
      };
    }
    const cookie = findCookie(origin, "visit", caller) ?? "";
    const principal = this.#findPrincipal(alias, cookie);
    if (principal !== undefined) return { ...this.#reach(principal, alias), alias, origin, cookie };
    const query = new URLSearchParams({
      alias,
      browser: hashOf(nonce),
      path: target.length > 2_000 ? "/" : target,
    });
    return {
      location: `${this.#options.url}${GRANT_PATH}?${query}`,
      cookie: formatCookie(origin, "visitor", nonce, SIGN_IN_MS),
    };
  }

  /** Whether an open request is still authorized. May throw instead of returning false. */
  holds({ id, alias, cookie }: AuthorizedRequest): boolean {
    const principal = this.#findPrincipal(alias, cookie);
    return principal !== undefined && this.#reach(principal, alias).id === id;
  }

  /** Answers {@linkcode GRANT_PATH}. */
  grant(request: HttpRequest): HttpReply {
    const { url, confirmations, authorizer } = this.#options;
    const { alias = "", browser = "", path = "" } = Object.fromEntries(
      new URL(request.path, url).searchParams,
    );
    if (
      !/^[a-z0-9-]{1,63}$/.test(alias) || !/^[\w-]{43}$/.test(browser) ||
      !/^\/[!-~]{0,2000}$/.test(path)
    ) {
      return browserReply(
        400,
        "text/plain",
        "Open the address of the service instead of this one\n",
      );
    }
    const origin = this.#originOf(alias);
    const session = findSession(this.#options, request);
    if (session === undefined) {
      return redirect(confirmations.ask({
        title: "Open a service of a cluster?",
        facts: [["Service", origin]],
        remoteAddress: request.remoteAddress,
        confirm: () => ({ redirect: origin + path }),
      }));
    }
    const { account, hash } = session;
    try {
      const { id } = this.#reach(account, alias);
      auditSignIn(this.#options, request, account, { action: "open service", service: id });
    } catch (error) {
      if (!(error instanceof CodedError)) throw error;
      const refusal = { full_method_name: `${GRANT_PATH} ${alias}`, reason: error.message };
      authorizer.audit(request, account, { type: "refusal", details: { refusal } });
      return browserReply(
        403,
        "text/plain",
        `There is no service at ${origin} in a cluster that "${account.identity}" may read\n`,
      );
    }
    const cookie = this.#seal(alias, account.userId, hash);
    return redirect(
      `${origin}${ENTER_PATH}?${
        this.#codes.issue(account.userId, { alias, browser, path, cookie })
      }`,
    );
  }

  #originOf(alias: string): string {
    return this.#options.origin.replace("://", `://${alias}.`);
  }

  #seal(alias: string, userId: string, session: string): string {
    const claim = `${userId}.${session}`;
    return `${claim}.${
      createHmac("sha256", this.#key).update(`${alias} ${claim}`).digest("base64url")
    }`;
  }

  #findPrincipal(alias: string, cookie: string): Principal | undefined {
    if (this.#options.authorizer.mode !== "accounts") return ANONYMOUS;
    const [userId = "", session = ""] = cookie.split(".", 2);
    // Compare hashes to prevent timing attacks.
    if (hashOf(cookie) !== hashOf(this.#seal(alias, userId, session))) return undefined;
    return findSessionByHash(this.#options, userId, session)?.account;
  }

  #reach(principal: Principal, alias: string): Workload {
    const { state, authorizer } = this.#options;
    const [service] = listResources(state, ExposedService, { [LABEL_SERVICE_ALIAS]: alias });
    if (service === undefined) {
      throw new CodedError(
        "notFound",
        `No service is exposed as "${alias}" through the workload proxy`,
      );
    }
    const cluster = service.metadata.labels[LABEL_CLUSTER] ?? "";
    authorizer.require(principal, "Reader", cluster);
    return { id: service.metadata.id, cluster, port: service.spec.port };
  }
}
