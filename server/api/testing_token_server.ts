// SPDX-License-Identifier: AGPL-3.0-or-later

/** A test server with the token service, and a client for each token. @module */

import { createAccount } from "../../access/accounts/users.ts";
import type { Enrolled } from "../../access/accounts/testing.ts";
import { createBearerTokenService } from "../../access/tokens/service.ts";
import { type Clock, systemClock } from "../../lib/base/clock.ts";
import { TokenService } from "../../proto/gen/batuta/token_pb.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { Metadata } from "../../lib/rpc/grpc/metadata.ts";
import { startAuthTestServer } from "./testing_auth_server.ts";

/** Starts the server with an Admin and the Operator service account `ci`. */
export async function startTokenServer() {
  let skewMs = 0;
  const clock: Clock = { ...systemClock, nowMs: () => Date.now() + skewMs };
  const server = startAuthTestServer({
    clock,
    origins: { own: "http://127.0.0.1", others: [] },
    extend: (policy, { authorizer, state }) => ({
      policy,
      services: [createBearerTokenService({ state, authorizer, clock }, 365 * 86_400_000)],
    }),
  });
  await createAccount(server.state, { identity: "ci", role: "Operator" });
  const admin = await server.as("admin@example.com", "Admin");
  const withToken = (token: string) => {
    const sign: Enrolled["sign"] = (_path, metadata) =>
      Promise.resolve(new Metadata([...metadata.toFields(), "authorization", `Bearer ${token}`]));
    return server.connect({ sign, keyId: "", serviceKey: "" });
  };
  return {
    ...server,
    clock,
    admin,
    withToken,
    tokens: createClient(TokenService, admin.channel),
    skip: (ms: number) => void (skewMs += ms),
  };
}
