// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import { deepStrictEqual, ok } from "node:assert/strict";
import { join } from "node:path";
import { type Command, CommanderError } from "commander";
import { parse, parseAllDocuments } from "yaml";
import { formatError } from "../../lib/base/errors.ts";
import { expandVersion } from "../../cli/leading_options.ts";
import { LINK_NAMES, subcommandOfLink } from "../../cli/roles.ts";
import { readDocuments } from "../../resources/text/document.ts";
import { loadProgram } from "../../scripts/docs/cli.ts";
import { ROOT } from "../../scripts/tree.ts";
import { DOCUMENT } from "../../server/config/document.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import {
  type Block,
  codeSpans,
  hasResources,
  readPages,
  splitCommands,
} from "../support/manual_pages.ts";

const ALL_PAGES = readPages();
const PAGES = ALL_PAGES.filter(({ isGenerated }) => !isGenerated);
const TASKS: Record<string, string> =
  JSON.parse(Deno.readTextFileSync(join(ROOT, "deno.json"))).tasks;

/** Mistakes that also count in running text, where a command may omit its arguments. */
const UNKNOWN_NAMES = ["unknownCommand", "unknownOption", "excessArguments"];

const MINIMAL_CONFIG = {
  machineApiAdvertisedUrl: "grpc://batuta.example.org:8090",
  wireguard: { advertisedEndpoint: "batuta.example.org:50180" },
  state: { key: { env: "BATUTA_STATE_KEY" } },
};

/** Makes a command tree parse its arguments and do nothing. */
function disarm(command: Command): Command {
  command.exitOverride().configureOutput({ writeOut: () => {}, writeErr: () => {} });
  if (command.commands.length === 0 || command.registeredArguments.length > 0) {
    // Ends the command like `--help`, so that no hook waits for a server afterwards.
    command.action(() => {
      throw new CommanderError(0, "parsed", "");
    });
  }
  command.commands.forEach(disarm);
  return command;
}

const PROGRAM = disarm(await loadProgram());

/** The error code and message with which the CLI, or `deno task`, refuses a command line. */
function refusalOf(line: readonly string[]): [code: string, message: string] | undefined {
  const start = line.findIndex((word) => word !== "sudo" && !/^[A-Z_]+=/.test(word));
  const [program = "", ...args] = line.slice(start);
  if (["deno", "npx"].includes(program) && args.includes("task")) {
    const [task, ...rest] = args.slice(args.indexOf("task") + 1);
    if (task === undefined || task === "…") return undefined;
    if (!Object.hasOwn(TASKS, task)) return ["unknownCommand", `there is no task "${task}"`];
    const subcommand = / main\.ts (.*)$/.exec(TASKS[task] ?? "")?.[1];
    return subcommand ? refusalOf(["batuta", ...subcommand.split(" "), ...rest]) : undefined;
  }
  if ([...LINK_NAMES, "ctl"].includes(program)) {
    return refusalOf(["batuta", subcommandOfLink(program), ...args]);
  }
  if (program !== "batuta") return undefined;
  try {
    PROGRAM.parse(expandVersion(args), { from: "user" });
    return undefined;
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    return error.exitCode === 0 ? undefined : [error.code.replace("commander.", ""), error.message];
  }
}

function yamlErrorOf(block: Block): string | undefined {
  try {
    if (hasResources(block)) readDocuments(block.text, block.location);
    else if (block.fileName === "batuta.yaml") {
      parseConfig(JSON.stringify({ ...MINIMAL_CONFIG, ...parse(block.text) }));
    } else return parseAllDocuments(block.text).flatMap(({ errors }) => errors)[0]?.message;
    return undefined;
  } catch (error) {
    return formatError(error);
  }
}

Deno.test("the command check refuses unknown commands, options and tasks", () => {
  const script = `sudo A=b batuta ctl machine lsit | cat
    soulctl apply . --dryrun # comment
    npx --yes deno@2.9.6 task ctl rollout pause "a b" \\\n c > file
    deno task nothing
    batuta ctl rollout pause prod --reason 'a; b'`;
  deepStrictEqual(
    splitCommands(script).map((line) => refusalOf(line)?.[0]),
    ["unknownCommand", undefined, "unknownOption", "excessArguments", "unknownCommand", undefined],
  );
});

Deno.test("every command in the manual's shell blocks is valid", () => {
  const blocks = PAGES.flatMap(({ blocks }) => blocks).filter(({ language }) => language === "sh");
  ok(blocks.length > 0);
  const errors = blocks.flatMap(({ location, text }) =>
    splitCommands(text).flatMap((line) => {
      const refusal = refusalOf(line);
      return refusal === undefined ? [] : [`${location}: ${line.join(" ")}: ${refusal[1]}`];
    })
  );
  deepStrictEqual(errors, []);
});

Deno.test("every command and option in the manual's text exists", () => {
  const errors = PAGES.flatMap((page) =>
    codeSpans(page).flatMap(splitCommands).flatMap((line) => {
      const [code = "", message] = refusalOf(line) ?? [];
      return UNKNOWN_NAMES.includes(code) ? [`${page.file}: ${line.join(" ")}: ${message}`] : [];
    })
  );
  deepStrictEqual(errors, []);
});

Deno.test("every YAML block in the manual is valid", () => {
  const errors = ALL_PAGES.flatMap(({ blocks }) => blocks)
    .filter(({ language }) => language === "yaml")
    .flatMap((block) => {
      const error = yamlErrorOf(block);
      return error === undefined ? [] : [`${block.location}: ${error}`];
    });
  deepStrictEqual(errors, []);
});

Deno.test("every configuration key in the manual's text exists", () => {
  const keys = DOCUMENT.describe("").map(({ path }) => `${path.replaceAll("[]", "")}.`);
  const sections = new Set(keys.map((key) => key.slice(0, key.indexOf("."))));
  const unknown = PAGES.filter(({ file }) => !file.includes("soul-stack/")).flatMap((page) =>
    codeSpans(page).flatMap((span) => {
      const [, key, section = ""] = /^((\w+)(?:\.\w+)+)(?:: .*)?$/.exec(span) ?? [];
      if (!sections.has(section) || /\.(?:ts|json|sqlite|api|io|org)$/.test(span)) return [];
      return keys.some((known) => known.startsWith(`${key}.`)) ? [] : [`${page.file}: ${key}`];
    })
  );
  deepStrictEqual(unknown, []);
});

Deno.test("every metric in the manual exists", () => {
  const reference = Deno.readTextFileSync(join(ROOT, "docs/reference/metrics.md"));
  const unknown = PAGES.flatMap(({ file, prose, blocks }) =>
    [prose, ...blocks.map(({ text }) => text)].flatMap((text) =>
      // Bearer tokens start with `batuta_sa_`.
      text.match(/\bbatuta_(?!sa_)[a-z]\w+/g) ?? []
    )
      .filter((name) => !reference.includes(`\`${name}\``)).map((name) => `${file}: ${name}`)
  );
  deepStrictEqual(unknown, []);
});
