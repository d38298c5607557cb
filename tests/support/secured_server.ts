// SPDX-License-Identifier: AGPL-3.0-or-later

/** An in-process test server with authentication enabled, and clients for it. @module */

import { enrol, type Enrolled } from "../../access/accounts/testing.ts";
import type { Signer } from "../../access/signature/signer.ts";
import { type Logger, silentLogger } from "../../lib/base/log.ts";
import { createRemoteState } from "../../lib/cosi/remote/client.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { ManagementService } from "../../proto/gen/omni/management_pb.ts";
import type { Role } from "../../resources/auth/roles.ts";
import { type Channel, type Client, createChannel, createClient } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { wrapTlsClient } from "../../lib/rpc/stream/tls.ts";
import { testTransport } from "../../server/api/testing_auth_server.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { type Server, startServer } from "../../server/serve.ts";

/** One connection to the API. */
export interface Connection {
  readonly channel: Channel;
  readonly state: State;
  readonly management: Client<typeof ManagementService>;
}

/** The server; disposing of it closes its clients too. */
export interface Secured extends Server, AsyncDisposable {
  readonly endpoint: string;
  /** Connects, unsigned without a signer. */
  connect(signer?: Pick<Signer, "sign">, userAgent?: string): Connection;
  /** Connects with a new key of an account. Creates the account if it does not exist. */
  as(name: string, role: Role, key?: Parameters<typeof enrol>[3]): Promise<Connection & Enrolled>;
}

/** Starts the server on loopback. `document` overrides top-level configuration keys. */
export async function startSecured(
  document: Record<string, unknown> = {},
  log: Logger = silentLogger,
): Promise<Secured> {
  const config = parseConfig(JSON.stringify({
    machineApiAdvertisedUrl: "grpc://127.0.0.1:8090",
    kubernetesReleases: { discover: false },
    wireguard: { enabled: false, advertisedEndpoint: "127.0.0.1:50180" },
    api: { bindAddress: "127.0.0.1:0", tls: { enabled: false } },
    siderolink: { bindAddress: "127.0.0.1:0", allowLocalAdvertised: true },
    // Tests must not contact the public image factory.
    imageFactory: { baseUrl: "http://127.0.0.1:1", pxeBaseUrl: "http://127.0.0.1:1" },
    state: { kind: "memory" },
    auth: { enabled: true },
    serviceAccountKeyType: "ecdsa-p256",
    ...document,
  }));
  const server = await startServer(config, { log });
  const authority = `127.0.0.1:${server.apiPort}`;
  const channels: Channel[] = [];
  const connect = (signer?: Pick<Signer, "sign">, userAgent?: string): Connection => {
    const channel = testTransport.open?.(server.apiPort, signer?.sign) ?? createChannel({
      dial: async (signal) => {
        const stream = await dialTcp({ hostname: "127.0.0.1", port: server.apiPort, signal });
        const ca = server.caPem;
        return ca === undefined ? stream : wrapTlsClient(stream, { ca, serverName: "localhost" });
      },
      authority,
      sign: signer?.sign,
      ...userAgent !== undefined && { userAgent },
    });
    channels.push(channel);
    const management = createClient(ManagementService, channel);
    return { channel, state: createRemoteState(channel), management };
  };
  return {
    ...server,
    endpoint: `http://${authority}`,
    connect,
    async as(name, role, key) {
      const enrolled = await enrol(server.state, name, role, key);
      return { ...enrolled, ...connect(enrolled) };
    },
    async [Symbol.asyncDispose]() {
      for (const channel of channels) channel.close();
      await server.close();
    },
  };
}
