// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { createRemoteState } from "../../lib/cosi/remote/client.ts";
import { findResources, putResource } from "../../lib/cosi/typed.ts";
import { createChannel } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { SysVersion } from "../../resources/system/server.ts";
import { startAuthTestServer } from "./testing_auth_server.ts";

Deno.test("omnictl before 1.11 is told API version 2, and every other client the server's", async () => {
  await using server = startAuthTestServer();
  const spec = { backendVersion: "v1.11.0+batuta.1.2.3", backendApiVersion: 3 };
  await putResource(server.state, SysVersion, { id: "current", spec });
  const { sign } = await server.as("reader@example.org", "Reader");
  const told = async (userAgent: string): Promise<string> => {
    const dial = (signal: AbortSignal) =>
      dialTcp({ hostname: "127.0.0.1", port: server.port, signal });
    const channel = createChannel({ dial, authority: "test", sign, userAgent });
    try {
      const [found] = await findResources(createRemoteState(channel), SysVersion);
      return `${found?.spec.backendApiVersion} ${found?.spec.backendVersion}`;
    } finally {
      channel.close();
    }
  };
  const [older, newer] = ["2 v1.10.4+batuta.1.2.3", "3 v1.11.0+batuta.1.2.3"];
  const agents = [
    "grpc-go/1.81.1",
    "grpc-go/1.83.0",
    "grpc-go/1.83.2",
    "grpc-go/1.100.0",
    "batuta",
  ];
  deepStrictEqual(await Promise.all(agents.map(told)), [older, older, newer, newer, newer]);
});
