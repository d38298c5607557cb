// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta soul`: the agent of a host. It holds no expressions, no templates and no way to secrets.
 *
 * @module
 */

import { Command } from "commander";
import { FromKeeperSchema, FromSoulSchema } from "../../proto/gen/soul/keeper_pb.ts";
import { factsToJson, formatLine, readMessages } from "../../soulstack/destiny/modules/wire.ts";
import { writeOutput } from "../output_write.ts";
import { usageError } from "../usage.ts";
import { versionCommand } from "../version.ts";

export function soulCommand(): Command {
  const soul = new Command("soul").description("the agent of Soul Stack on this host");
  const configured = (name: string, description: string) =>
    soul.command(name).description(description).option(
      "--config <file>",
      "configuration document",
      "/etc/soul/soul.yml",
    );
  configured("init", "exchange the one-time token in SOUL_BOOTSTRAP_TOKEN for a certificate")
    .option("--token <token>", 'the token; "-" reads it from standard input')
    .option("--force", "replace the certificate that is there")
    .action(async (options) => await (await import("./daemon.ts")).init(options));
  configured("run", "hold a stream to a Keeper and apply what it sends")
    .action(async (options) => await (await import("./daemon.ts")).run(options));
  soul.command("apply").description(
    "apply finished tasks from standard input, one JSON message a line",
  ).action(apply);
  soul.command("facts").description("print what sources see of this host as soulprint.self").action(
    printFacts,
  );
  return soul.addCommand(versionCommand());
}

async function printFacts(): Promise<void> {
  const { collectFacts } = await import("../../soulstack/soul/facts.ts");
  writeOutput(`${JSON.stringify(factsToJson(await collectFacts()), null, 2)}\n`);
}

async function apply(): Promise<void> {
  if (Deno.stdin.isTerminal()) {
    throw usageError(
      '"soul apply" reads messages of a program: apply a folder with "batuta soulctl apply DIR"',
    );
  }
  const stop = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    Deno.addSignalListener(signal, () => stop.abort());
  }
  const [facts, { runSession }] = await Promise.all([
    import("../../soulstack/soul/facts.ts").then(({ collectFacts }) => collectFacts()),
    import("../../soulstack/soul/session.ts"),
  ]);
  const isSuccess = await runSession({
    facts,
    messages: readMessages(FromKeeperSchema, Deno.stdin.readable),
    // Nothing more is changed once nobody hears of it.
    send: (message) => writeOutput(formatLine(FromSoulSchema, message), () => stop.abort()),
    signal: stop.signal,
  });
  // After a signal a read of standard input is still under way.
  Deno.exit(isSuccess ? 0 : 1);
}
