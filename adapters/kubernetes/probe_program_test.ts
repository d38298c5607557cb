// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { existsSync } from "node:fs";
import { type Attempt, clientCommand, readErrors, serverCommand } from "./probe_program.ts";

const [PERL, HOST] = ["/usr/bin/perl", "127.0.0.1"];

function unusedPort(): number {
  using listener = Deno.listen({ hostname: HOST, port: 0 });
  return listener.addr.port;
}

function runnerFor(port: number): (seconds: number, ...attempts: Attempt[]) => Promise<string[]> {
  return async (seconds, ...attempts) => {
    const env = {
      KUBERNETES_SERVICE_HOST: HOST,
      KUBERNETES_SERVICE_PORT: String(port),
      LC_ALL: "C",
    };
    const { stdout } = await new Deno.Command(PERL, {
      args: clientCommand(attempts, seconds).slice(1),
      env,
    }).output();
    return readErrors(attempts, new TextDecoder().decode(stdout));
  };
}

Deno.test("the probe's programs run in real Perl", { ignore: !existsSync(PERL) }, async () => {
  const port = unusedPort();
  const run = runnerFor(port);
  const transfer = { verb: "transfer", host: HOST, port } as const;
  deepStrictEqual(await run(0, transfer), ["Connection refused"]);
  await using _server = new Deno.Command(PERL, {
    args: serverCommand(port, [HOST]).slice(1),
    stdout: "null",
  })
    .spawn();
  deepStrictEqual(await run(0, { verb: "resolve-api", host: "127.0.0.2" }), [
    "the answer is 127.0.0.2 (127.0.0.2) instead of 127.0.0.1",
  ]);
  const attempts: Attempt[] = [
    { verb: "connect", host: "" },
    { verb: "resolve-api", host: "localhost" },
    ...Array(20).fill(transfer),
  ];
  deepStrictEqual(await run(60, ...attempts), attempts.map(() => ""));
});

Deno.test("a connection that has outlived its listener is found", {
  ignore: !existsSync(PERL) || Deno.build.os !== "linux",
}, async () => {
  await using cleanup = new AsyncDisposableStack();
  const host = await Deno.makeTempFile();
  cleanup.defer(() => Deno.remove(host));
  const listener = Deno.listen({ hostname: HOST, port: 0 });
  const { port } = listener.addr;
  const check = (): Promise<string[]> => runnerFor(port)(0, { verb: "listeners", host });
  cleanup.use(await Deno.connect({ hostname: HOST, port }));
  cleanup.use(await listener.accept());
  deepStrictEqual(await check(), [""]);
  match(await Deno.readTextFile(host), new RegExp(`^${port}$`, "m"));
  // Other tests close listeners too.
  await Deno.writeTextFile(host, `${port}\n`);
  listener.close();
  deepStrictEqual(await check(), [`nothing listens on localhost:${port} any more`]);
  using _again = Deno.listen({ hostname: HOST, port });
  deepStrictEqual(await check(), [""]);
});

Deno.test("a request reports only the status of its response", {
  ignore: !existsSync(PERL),
}, async () => {
  await using server = Deno.serve(
    { hostname: HOST, port: 0, onListen: () => {} },
    ({ url }) => new Response("private", { status: url.endsWith("/up?a=1,2,") ? 200 : 503 }),
  );
  const { port } = server.addr;
  const requests = [["/up?a=1,2,", 0], ["/down", 0], ["/down", 503], ["/up?a=1,2,", 401]] as const;
  const attempts = requests.map(([path, status]): Attempt => (
    { verb: "http", host: HOST, port, request: { path, status } }
  ));
  deepStrictEqual(await runnerFor(port)(0, ...attempts), [
    "",
    "the response has status 503",
    "",
    "the response has status 200",
  ]);
});
