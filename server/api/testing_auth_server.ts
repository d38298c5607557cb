// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A test server that serves the state with authorization on a loopback port. It runs no
 * controllers, so only the test changes the state.
 *
 * @module
 */

import { enrol, type Enrolled } from "../../access/accounts/testing.ts";
import type { AuditEvent } from "../../access/audit/event.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { codeOf } from "../../lib/base/errors.ts";
import { silentLogger } from "../../lib/base/log.ts";
import type { AccessPolicy as Policy } from "../../lib/cosi/remote/access_policy.ts";
import { createRemoteState } from "../../lib/cosi/remote/client.ts";
import { createStateService } from "../../lib/cosi/remote/service.ts";
import { createState, type StateCore } from "../../lib/cosi/state/core.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../resources/auth/access_policy.ts";
import type { Role } from "../../resources/auth/roles.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { type Channel, createChannel } from "../../lib/rpc/client.ts";
import type { ChannelOptions } from "../../lib/rpc/channel_options.ts";
import type { Service } from "../../lib/rpc/grpc/service.ts";
import type { Limits } from "../../lib/rpc/http2/limits.ts";
import { dialTcp, listenTcp } from "../../lib/rpc/stream/tcp.ts";
import { createJsonApi } from "../json_api/gateway.ts";
import { createDecompressor, type Decompressor } from "./compression/dictionary.ts";
import { type Authorizer, type AuthorizerOptions, createAuthorizer } from "./authorizer.ts";
import { createAuthorizingServer } from "./authorizing_server.ts";
import { textReply } from "./http.ts";
import { createManagementServices } from "./management.ts";
import { createPolicy } from "./policy.ts";
import { createRemovals } from "./removals.ts";
import { createDryRunService } from "./dry_run.ts";
import { createYamlSpecOf } from "./yaml.ts";

/** A client of the test server. */
export interface TestClient {
  readonly channel: Channel;
  readonly state: State;
}

/** The server; disposing of it closes its clients too. */
export interface AuthTestServer extends AsyncDisposable {
  readonly state: StateCore;
  readonly authorizer: Authorizer;
  readonly port: number;
  readonly events: readonly AuditEvent[];
  connect(signer?: Enrolled): TestClient;
  as(name: string, role: Role, key?: Parameters<typeof enrol>[3]): Promise<TestClient & Enrolled>;
}

/** Replaces gRPC in the clients of test servers, so that the same tests cover another transport. */
export const testTransport: { open?: (port: number, sign: ChannelOptions["sign"]) => Channel } = {};

/** Starts the test server, by default with authentication enabled. */
export function startAuthTestServer(
  options: AuthorizerOptions & {
    resources?: Iterable<RawResource>;
    decompressor?: Decompressor;
    limits?: Partial<Limits>;
    extend?: (
      policy: Policy,
      parts: Pick<AuthTestServer, "authorizer" | "state">,
    ) => { policy: Policy; services: Service[] };
  } = {},
): AuthTestServer {
  const { resources = [], decompressor = createDecompressor() } = options;
  const state = createState({ store: openMemoryStore() }, resources);
  const authorizer = createAuthorizer(CATALOGUE, { mode: "accounts", ...options });
  const events: AuditEvent[] = [];
  authorizer.recordTo((event) => events.push(event));
  const checks = { authorizer, types: CATALOGUE, state, decompressor };
  const policy = createPolicy(checks);
  const extended = options.extend?.(policy, checks);
  const page = () => textReply(200, ["ok"]);
  const services = [
    ...extended?.services ?? [],
    createStateService(state, {
      policy: extended?.policy ?? policy,
      removalOf: createRemovals(state),
      yamlSpecOf: createYamlSpecOf(CATALOGUE, () => undefined),
    }),
    createDryRunService({ ...checks, clock: systemClock }),
    ...createManagementServices({}),
  ];
  const { origins } = authorizer;
  const server = createAuthorizingServer(authorizer, {
    services,
    gateway: createJsonApi({ services, origins, log: silentLogger, decompress: () => undefined }),
    http: { "/healthz": page, "/metrics": page, "/unlisted": page },
    log: silentLogger,
    limits: options.limits ?? {},
  });
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const { port } = listener;
  const stop = new AbortController();
  const running = Promise.all([authorizer.run(state, stop.signal), server.serve(listener)]);
  const channels: Channel[] = [];
  const connect = (signer?: Enrolled): TestClient => {
    const dial = (signal: AbortSignal) => dialTcp({ hostname: "127.0.0.1", port, signal });
    const channel = testTransport.open?.(port, signer?.sign) ??
      createChannel({ dial, authority: "test", sign: signer?.sign });
    channels.push(channel);
    return { channel, state: createRemoteState(channel) };
  };
  return {
    state,
    authorizer,
    port,
    events,
    connect,
    async as(name, role, key) {
      const enrolled = await enrol(state, name, role, key);
      return { ...enrolled, ...connect(enrolled) };
    },
    async [Symbol.asyncDispose]() {
      for (const channel of channels) channel.close();
      stop.abort();
      server.close();
      await running;
      await state.close();
    },
  };
}

/** Replaces the access policy by rules of one user, one role and one cluster each. */
export function grant(state: State, ...rules: [string, Role, string][]): Promise<void> {
  const spec = {
    rules: rules.map(([user, role, cluster]) => ({ users: [user], role, clusters: [cluster] })),
  };
  return putResource(state, AccessPolicy, { id: ACCESS_POLICY_ID, spec });
}

/** Returns "ok" if the call succeeds, otherwise its error code. */
export function outcomeOf(call: Promise<unknown>): Promise<string> {
  return call.then(() => "ok", (error) => {
    // On a write, the client maps the status PermissionDenied to an owner conflict.
    const code = codeOf(error) ?? String(error);
    return code === "ownerConflict" && !/owner/.test(error.message) ? "permissionDenied" : code;
  });
}
