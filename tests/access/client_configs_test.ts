// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { parse } from "yaml";
import { startSecured } from "../support/secured_server.ts";

Deno.test("an omniconfig names the server and the caller", async () => {
  await using server = await startSecured();
  const { omniconfig } = await (await server.as("guest@example.org", "None")).management.omniconfig(
    {},
  );
  deepStrictEqual(parse(new TextDecoder().decode(omniconfig)), {
    context: "batuta",
    contexts: {
      batuta: { url: server.url, auth: { siderov1: { identity: "guest@example.org" } } },
    },
  });
});

Deno.test("invalid talosconfig and power requests are refused with the reason", async () => {
  await using server = await startSecured();
  const { management } = await server.as("admin@example.org", "Admin");
  const one = { metadata: { context: "one" } };
  await rejects(management.talosconfig({}), /talosctl requires TLS/);
  await rejects(management.talosconfig({}, one), { code: "notFound" });
  await rejects(management.talosconfig({ raw: true }, one), { code: "permissionDenied" });
  await rejects(management.talosconfig({ breakGlass: true }), /name a cluster/);
  await rejects(management.talosconfig({ breakGlass: true }, one), /auth.breakGlass/);
  await rejects(management.machinePowerOff({ machineId: "" }), { code: "notFound" });
  await rejects(management.machinePowerOn({ machineId: "a" }), /power it on manually/);
});
