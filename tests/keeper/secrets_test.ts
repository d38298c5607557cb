// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { findProgram, runProgram } from "../../lab/services/daemon.ts";
import { OPERATIONS } from "../../soulstack/keeper/operations/catalogue.ts";
import { addHost, ended, GATE, serviceFiles, shell, succeeds, until } from "./agents.ts";
import { stackTest } from "./harness.ts";
import { type Ask, byMcp, byRest, request } from "./operator.ts";

/** The prefix of every secret. Its length is a multiple of 3, so its base64 is a prefix too. */
const MARK = "marked-4f9a7";
const [NAME, SID] = ["app", "web.example.org"];

/** No field has a secret-like name, so that masking by field name cannot hide a leak. */
function filesFor(folder: string): Record<string, string> {
  const input = { word: { type: "string", secret: true, required: true, max_length: 40 } };
  const all = "${ input.word } ${ vault('secret/services/app#word') }";
  const write = (content: string) => ({
    name: "Write",
    module: "core.file.present",
    params: { path: `${folder}/kept`, content },
  });
  return serviceFiles({
    converge: {
      create: true,
      input,
      state_changes: [{ set: "word", value: "${ input.word }" }, {
        set: "line",
        value: `say ${all}`,
      }],
      tasks: [
        write(all),
        shell("Print", folder, "cat kept", { register: "printed" }),
        shell("Show", folder, "cat kept; echo; echo done"),
        shell("Wait", folder, GATE),
      ],
    },
    fail: {
      input,
      tasks: [
        write(`${all} \${ state.line }`),
        shell("Complain", folder, "{ cat kept; echo; echo password=hunter2; } >&2; false"),
      ],
    },
    crash: { input, tasks: [write("${ int(input.word) }")] },
  });
}

stackTest("secrets", async (stack, t) => {
  const { folder, services: { vault, postgres } } = stack;
  const keeper = await stack.startKeeper("a");
  const [replies, commands]: [string[], string[]] = [[], []];
  const monitor = await keeper.fleet.redis.monitor();
  monitor.on("monitor", (_: string, words: string[]) => commands.push(words.join(" ")));
  stack.defer(() => monitor.disconnect());
  const noting = (way: Ask): Ask => async (name, fields) => {
    const reply = await way(name, fields).catch((error) => ({ refused: String(error) }));
    replies.push(`${name} ${JSON.stringify(reply)}`);
    return reply;
  };
  const admin = byRest(keeper.url, stack.token);
  const [rest, mcp] = [noting(admin), noting(await byMcp(stack, keeper.url, stack.token))];
  const dump = () => runProgram(findProgram("pg_dump") ?? "pg_dump", [postgres.dsn]);
  const needles = [
    MARK,
    btoa(MARK),
    Buffer.from(MARK).toString("hex"),
    "-----BEGIN",
    "LS0tLS1CRUdJT",
    stack.token,
    vault.token,
    (await admin("operator.create", { aid: "other" })).jwt,
    (await admin("soul.create", { sid: "new.example.org", transport: "agent" })).bootstrap_token,
    ...[...vault.secrets.values()].flatMap((fields) => Object.values(fields as object)),
  ];
  const search = async (apply_id: string) => {
    for (const { name, input, placeOf } of OPERATIONS.filter(({ method }) => method === "GET")) {
      const fields = Object.entries({ name: NAME, sid: SID, aid: "other", apply_id }).filter((
        [key],
      ) => key in input.shape && placeOf(key) === "path");
      for (const ask of [rest, mcp]) {
        await ask(name.replace("keeper.", ""), Object.fromEntries(fields));
      }
    }
    const places = {
      replies,
      commands,
      logs: stack.logs,
      dump: (await dump()).split("\n"),
      metrics: [await keeper.fleet.metrics.metrics()],
    };
    for (const [place, lines] of Object.entries(places)) {
      assert.notEqual(lines.length, 0, place);
      assert.deepEqual(
        lines.filter((line) => needles.some((needle) => line.includes(needle))),
        [],
        place,
      );
    }
  };
  vault.secrets.set("secret/services/app", { word: `${MARK}-stored` });
  await addHost(stack, keeper.fleet, SID, ["web"]);
  await stack.register(NAME, filesFor(folder));
  await rest("provider.create", {
    name: NAME,
    type: "aws",
    region: "north",
    credentials: { id: `${MARK}-cloud` },
  });

  await t.step(
    "S49 S63: no secret, token or PEM appears in a dump, a Redis command, a log, an event or a reply",
    async () => {
      const created = await mcp("incarnation.create", {
        name: NAME,
        service: NAME,
        covens: ["web"],
        input: { word: `${MARK}-given` },
      });
      assert.equal(created.refused, undefined);
      await until(
        "the host waits",
        () => Deno.stat(`${folder}/${NAME}.${SID}.began`).catch(() => false),
      );
      assert.equal(Deno.readTextFileSync(`${folder}/kept`), `${MARK}-given ${MARK}-stored`);
      await search(created.apply_id);
      Deno.writeTextFileSync(`${folder}/${NAME}.go`, "");
      await succeeds(stack, created.apply_id);
      const results = await mcp("run.tasks", {
        name: NAME,
        apply_id: created.apply_id,
        with_output: true,
      });
      assert.equal(results.items[1].output.omitted, "register");
      assert.match(results.items[2].output.stdout, /^REDACTED.*\ndone\n$/);
      vault.secrets.set("secret/services/app", { word: `${MARK}-rotated` });
      assert.equal((await rest("incarnation.check-drift", { name: NAME })).summary.drifted, 1);
      const run = (scenario: string, word: unknown) =>
        rest("incarnation.run", { name: NAME, scenario, input: { word } });
      for (
        const reply of [
          await run("fail", MARK.repeat(4)),
          await run("fail", [MARK]),
          await run("crash", `${MARK}-text`),
        ]
      ) assert.match(reply.refused, /validation-failed/);
      const { apply_id } = await run("fail", `${MARK}-again`);
      await ended(stack, apply_id);
      const { items } = await rest("run.tasks", { name: NAME, apply_id, status: "failed" });
      assert.match(String(items[0].notes), /^REDACTED.*,password=REDACTED$/);
      replies.push(
        (await request(`${keeper.url}/mcp/events?apply_id=${apply_id}`, stack.token)).text,
      );
      await search(apply_id);
    },
  );

  await t.step(
    "S22: a Keeper with a restored dump and an empty Redis gives the same replies",
    async () => {
      const read = (ask: Ask) =>
        Promise.all(
          [
            "incarnation.list",
            "run.list",
            "audit.read",
            "role.list",
            "service.list",
            "provider.list",
          ]
            .map((name) => ask(name)),
        );
      const [before, dsn] = [await read(admin), postgres.dsn.replace("/postgres?", "/restored?")];
      await keeper.close();
      monitor.disconnect();
      Deno.writeTextFileSync(`${folder}/dump.sql`, await dump());
      await stack.sql`create database restored`;
      await runProgram(findProgram("psql") ?? "psql", [
        "-X",
        "-v",
        "ON_ERROR_STOP=1",
        "-f",
        `${folder}/dump.sql`,
        dsn,
      ]);
      vault.secrets.set("secret/keeper/postgres", { dsn });
      await stack.services.redis.kill();
      await stack.services.redis.start();
      const listen = {
        grpc: { event_stream: { addr: `127.0.0.1:${keeper.fleet.ports.eventStream}` } },
      };
      const ask = byRest((await stack.startKeeper("b", { listen })).url, stack.token);
      assert.deepEqual(await read(ask), before);
      Deno.removeSync(`${folder}/kept`);
      await ask("incarnation.rerun-last", { name: NAME, reason: "restored" });
      const kept = await until(
        "the agent has the decrypted input and state",
        () => Deno.readTextFile(`${folder}/kept`).catch(() => ""),
      );
      assert.match(kept, /-again .*-rotated say .*-given .*-stored$/);
    },
  );
});
