// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepEqual, rejects } from "node:assert/strict";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { startSecured } from "./secured_server.ts";

Deno.test("a server with accounts answers signed calls alone", async () => {
  await using server = await startSecured();
  const reader = await server.as("Reader@example.com", "Reader");
  deepEqual(await reader.state.list(Cluster), []);
  await rejects(server.connect().state.list(Cluster), { code: "unauthenticated" });
  await rejects(reader.management.listUsers({}), /needs the role Admin.* has Reader/);
});
