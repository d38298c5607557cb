// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Kills a server whose notification target is down.

import { deepEqual, doesNotMatch, equal, match, ok } from "node:assert/strict";
import { Webhook } from "standardwebhooks";
import { createWorld } from "../../lab/world.ts";
import { startReceiver } from "../../server/services/notifications/testing_receiver.ts";
import { DEADLINE_MS, startTestMachine } from "../support/emulated_cluster.ts";
import { ctl, startServerProcess, within } from "../support/server_process.ts";

Deno.test("a notification survives a target that is down and a server that is killed", async () => {
  await using receiver = startReceiver();
  await using server = await startServerProcess();
  const attempts: (string | undefined)[] = [];
  let status = 503;
  receiver.answer = ({ headers }) => {
    attempts.push(headers["webhook-id"]);
    return new Response("", { status });
  };
  const run = async (...args: string[]): Promise<string> => {
    const [code, output] = await ctl(server, "notification", ...args);
    equal(code, 0, output);
    return output;
  };
  const metrics = async (): Promise<string> =>
    await (await fetch(`http://127.0.0.1:${server.apiPort}/metrics`)).text();
  const untilMetric = (line: string) =>
    within(DEADLINE_MS, line, async () => (await metrics()).includes(`\n${line}\n`));
  const options = ["--type", "webhook", "--events", "MachineJoined", "--delay", "1s"];
  const added = await run("create", "ops", "--url", `${receiver.url}/hidden-path`, ...options);
  const [, refusal] = await ctl(server, "notification", "silence", "--for", "1h", "--events", ",");
  match(refusal, /--events must not be empty/);
  await using machine = startTestMachine(server, createWorld(() => Date.now()));
  await untilMetric('batuta_notification_target_failing{target="ops"} 1');
  await server.end("SIGKILL");
  await server.start();
  const listed = await run("list");
  match(listed, /^ops +webhook +http:\S+\d +failing +1 .*: HTTP 503$/m);

  status = 200;
  await untilMetric('batuta_notification_outbox_messages{target="ops"} 0');
  equal(receiver.accepted.length, 1);
  const [{ body = "", headers = {} } = {}] = receiver.accepted;
  new Webhook(/whsec_\S+/.exec(added)?.[0] ?? "").verify(body, headers);
  const [{ event, subjects }] = JSON.parse(body).data.alerts;
  deepEqual([event, subjects[0].id], ["MachineJoined", machine.uuid]);
  equal(new Set(attempts).size, 1);
  ok(server.logLines.some((line) => line.includes("notification not delivered")));
  doesNotMatch(listed + server.logLines.join("") + await metrics(), /hidden-path|whsec_/);
});
