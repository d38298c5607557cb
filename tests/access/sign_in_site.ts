// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Serves the sign-in page and services with real authorization and a clock that tests can advance.
 *
 * @module
 */

import { enrol } from "../../access/accounts/testing.ts";
import { createAccount, findAccount } from "../../access/accounts/users.ts";
import type { AuditEvent } from "../../access/audit/event.ts";
import { createConfirmations } from "../../access/sign_in/confirmations.ts";
import { Links } from "../../access/sign_in/links.ts";
import { createPages } from "../../access/sign_in/pages.ts";
import type { IdentityProvider } from "../../access/sign_in/provider.ts";
import type { NewUsers } from "../../access/sign_in/role_rules.ts";
import { createSignInServices } from "../../access/sign_in/services.ts";
import { TestBrowser } from "../../access/sign_in/testing.ts";
import type { Signer } from "../../access/signature/signer.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { silentLogger as log } from "../../lib/base/log.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { SignInService } from "../../proto/gen/batuta/sign_in_pb.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { dialTcp, listenTcp } from "../../lib/rpc/stream/tcp.ts";
import { createAuthorizer } from "../../server/api/authorizer.ts";
import { createAuthorizingServer } from "../../server/api/authorizing_server.ts";
import { makeHome } from "../support/sign_in_server.ts";

/** Starts the page and the services. Their clock advances only when `pass` is called. */
export async function startSignInPages(
  cleanup: AsyncDisposableStack,
  provider?: IdentityProvider,
  createUsers: Partial<NewUsers> = {},
) {
  let nowMs = Date.now();
  const clock = { ...systemClock, nowMs: () => nowMs };
  const state = cleanup.adopt(await openState({ store: openMemoryStore() }), (it) => it.close());
  const directory = `${await makeHome(cleanup)}/api`;
  const authorizer = createAuthorizer(CATALOGUE, { mode: "accounts" });
  await authorizer.run(state, AbortSignal.abort());
  const events: AuditEvent[] = [];
  authorizer.recordTo((event) => events.push(event));
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const site = { state, clock, authorizer, url: `http://127.0.0.1:${listener.port}` };
  const [links, confirmations] = [new Links(site, directory), createConfirmations(clock)];
  const options = { links, confirmations, provider, log, localAccounts: true, loginCommand: "" };
  const services = createSignInServices(site, links, confirmations, "batuta ctl login");
  const server = createAuthorizingServer(authorizer, {
    services,
    http: createPages(site, {
      ...options,
      createUsers: { domains: [], labels: [], ...createUsers },
    }),
    log,
  });
  const serving = server.serve(listener);
  cleanup.defer(() => (server.close(), serving));
  const connect = (signer?: Pick<Signer, "sign">) => {
    const dial = () => dialTcp({ hostname: "127.0.0.1", port: listener.port });
    const channel = createChannel({ dial, authority: "test", sign: signer?.sign });
    return cleanup.adopt(channel, () => channel.close());
  };
  const visitor = (options?: Deno.CreateHttpClientOptions) =>
    cleanup.use(new TestBrowser(site, options));
  /** Creates a Reader if needed, and a sign-in link for it as the service account `boss`. */
  const invite = async (identity: string): Promise<string> => {
    if (!findAccount(state, identity)) await createAccount(state, { identity, role: "Reader" });
    const boss = createClient(SignInService, connect(await enrol(state, "boss", "Admin")));
    return (await boss.createLink({ identity })).url;
  };
  const signedIn = async (identity: string): Promise<TestBrowser> => {
    const person = visitor();
    await person.useLink(await invite(identity), identity);
    return person;
  };
  const pass = (minutes: number): void => void (nowMs += minutes * 60_000);
  return { ...site, directory, events, links, connect, visitor, invite, signedIn, pass };
}
