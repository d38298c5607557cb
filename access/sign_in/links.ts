// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * One-time sign-in links for the first Admin, for new users and for users who are locked out.
 *
 * Creating a link does not affect the account. Using it revokes all earlier credentials of the
 * account, because a lost credential may be compromised.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { CodedError } from "../../lib/base/errors.ts";
import { SignInSpec_LinkSchema } from "../../proto/gen/batuta/sign_in_pb.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import {
  type Account,
  createAccount,
  findAccount,
  getAccount,
  setLabels,
  setRole,
} from "../accounts/users.ts";
import type { Principal } from "../permissions/principal.ts";
import { parseEmail } from "./email.ts";
import { ADMIN_LINK_MS, findHostLink, linkUrl, spendHostLink } from "./host_link.ts";
import {
  type Change,
  changePerson,
  endLoginsOf,
  findPerson,
  findPersonById,
  hasAdmin,
} from "./people.ts";
import { grantRole } from "./role_rules.ts";
import { createSession } from "./sessions.ts";
import { auditSignIn, type SignInContext } from "./site.ts";
import { hashOf, newToken } from "./tickets.ts";

// Long enough for a recipient who opens the link after a weekend.
/** Lifetime of a user's sign-in link. @limit Access */
const USER_LINK_MS = 72 * 3_600_000;

/** A valid link. */
export interface Link {
  /** The user that the link is for; empty if the person who opens it enters the address. */
  readonly identity: string;
  readonly makesAdmin: boolean;
}

/** The error message for an invalid link. */
export const LINK_ENDED =
  "This link has expired, was already used or was replaced: ask an Admin for a new one, " +
  'or run "batuta key admin" on the server\'s host';

function ended(): CodedError {
  return new CodedError("unauthenticated", LINK_ENDED);
}

/** The links of one server. */
export class Links {
  readonly #site: SignInContext;
  readonly #directory: string;
  #first: { readonly hash: string; readonly untilMs: number } | undefined;

  /** @param directory The directory in which `batuta key admin` stores its link. */
  constructor(site: SignInContext, directory: string) {
    this.#site = site;
    this.#directory = directory;
  }

  /**
   * Creates the link for the first Admin. It is valid until the process exits or an Admin exists.
   */
  createFirst(): string | undefined {
    const { state, clock, url } = this.#site;
    if (hasAdmin(state)) return undefined;
    const token = newToken();
    this.#first = { hash: hashOf(token), untilMs: clock.nowMs() + ADMIN_LINK_MS };
    return linkUrl(url, token);
  }

  /**
   * Creates a user's link, replacing any earlier one. It is valid only while its creator is an
   * Admin.
   */
  async createFor(email: string, caller: Caller, maker: Principal): Promise<string> {
    const { state, clock, url } = this.#site;
    if (maker.role !== "Admin") {
      const message =
        `Cannot create a sign-in link: it needs the role Admin, you have ${maker.role}`;
      throw new CodedError("permissionDenied", message);
    }
    const identity = parseEmail(email);
    const account = findPerson(state, identity)?.account;
    if (account === undefined) {
      const message =
        `There is no user "${identity}": create the user with "batuta ctl user create"`;
      throw new CodedError("notFound", message);
    }
    const token = `${account.userId}.${newToken()}`;
    await changePerson(state, account, (record) => {
      record.link = create(SignInSpec_LinkSchema, {
        hash: hashOf(token),
        untilMs: clock.nowMs() + USER_LINK_MS,
        maker: maker.identity,
        makerUserId: maker.userId,
        makerKeyId: maker.keyId ?? "",
      });
    });
    auditSignIn(this.#site, caller, maker, { action: "make link", for: identity });
    return linkUrl(url, token);
  }

  /** Looks up the link of a token. */
  async find(token: string): Promise<Link | undefined> {
    const invited = this.#findInvited(token);
    if (invited !== undefined) return { identity: invited.identity, makesAdmin: false };
    if (this.#isFirst(token)) return { identity: "", makesAdmin: true };
    const identity = await findHostLink(this.#directory, token, this.#site.clock.nowMs());
    return identity === undefined ? undefined : { identity, makesAdmin: true };
  }

  /** Returns the identity of `email`. Throws if the token is invalid or belongs to another user. */
  async identityFor(token: string, email: string): Promise<string> {
    const link = await this.find(token);
    if (link === undefined) throw ended();
    const identity = parseEmail(email);
    if (link.identity === "" || link.identity === identity) return identity;
    const message = `This sign-in link is for "${link.identity}", not for "${identity}"`;
    throw new CodedError("permissionDenied", message);
  }

  /** Consumes a link, sets the account's new credential, and returns a session cookie. */
  async use(token: string, email: string, caller: Caller, giveWayIn: Change): Promise<string> {
    const identity = await this.identityFor(token, email);
    const invited = this.#findInvited(token);
    const account = invited ?? await this.#makeAdmin(token, identity);
    const cookie = await createSession(this.#site, caller, {
      account,
      method: invited === undefined ? "link of the host, which makes Admin" : "link of an Admin",
      change: (record) => {
        if (invited !== undefined && this.#findInvited(token) === undefined) throw ended();
        Object.assign(record, {
          passwordHash: "",
          passkeys: [],
          subjects: {},
          sessions: [],
          sources: [],
          link: undefined,
        });
        giveWayIn(record);
      },
    });
    await endLoginsOf(this.#site.state, account);
    // Group labels come from the identity provider, and a password sign-in would never refresh
    // them.
    await setLabels(this.#site.state, identity, {});
    await grantRole(this.#site, caller, identity, "None");
    return cookie;
  }

  async #makeAdmin(token: string, identity: string): Promise<Account> {
    const { state, clock } = this.#site;
    if (this.#isFirst(token)) this.#first = undefined;
    else {
      const isOfHost = await findHostLink(this.#directory, token, clock.nowMs()) !== undefined;
      if (!isOfHost || !await spendHostLink(this.#directory)) throw ended();
    }
    if (findAccount(state, identity) === undefined) {
      // An Admin has all that a rule can give, and this link is the last way into a server.
      return await createAccount(state, { identity, role: "Admin", inheritAccess: true });
    }
    await setRole(state, identity, "Admin");
    return getAccount(state, identity);
  }

  #isFirst(token: string): boolean {
    const { state, clock } = this.#site;
    return this.#first?.hash === hashOf(token) && clock.nowMs() < this.#first.untilMs &&
      !hasAdmin(state);
  }

  #findInvited(token: string): Account | undefined {
    const { state, clock } = this.#site;
    const person = findPersonById(state, token.split(".", 1)[0] ?? "");
    const link = person?.record.link;
    if (link?.hash !== hashOf(token) || clock.nowMs() >= link.untilMs) return undefined;
    const maker = findAccount(state, link.maker);
    return maker?.userId === link.makerUserId && maker.role === "Admin"
      ? person?.account
      : undefined;
  }
}
