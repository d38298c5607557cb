// SPDX-License-Identifier: AGPL-3.0-or-later

/** Implements the commands `keeper run`, `init`, `rotate-key` and `check`. @module */

import { CodedError, formatError } from "../../lib/base/errors.ts";
import { createLogger, silentLogger } from "../../lib/base/log.ts";
import { shellWord } from "../../lib/base/shell.ts";
import type { KeeperConfig } from "../../soulstack/keeper/config/config.ts";
import { startHeapTrimming } from "../heap_trim.ts";
import { readText } from "../input_file.ts";
import { keepPermissions, permissionsOf, revokePermission } from "../permissions.ts";
import { usageError } from "../usage.ts";
import type { SetupOptions } from "./setup.ts";

interface Options {
  readonly config: string;
}

const STOP_WITHIN_MS = 10_000;

async function readConfig({ config }: Options): Promise<KeeperConfig> {
  const { parseKeeperConfig } = await import("../../soulstack/keeper/config/config.ts");
  try {
    return parseKeeperConfig(readText(config));
  } catch (error) {
    throw usageError(formatError(error));
  }
}

export async function run(options: Options): Promise<void> {
  startHeapTrimming();
  revokePermission("ffi");
  const config = await readConfig(options);
  const log = createLogger(config.logging);
  const { startKeeper } = await import("../../soulstack/keeper/serve.ts");
  const { openUiSource } = await import("../../server/ui/builder.ts");
  const { createKeeperUi } = await import("../../server/ui/keeper.ts");
  const openUi = () => createKeeperUi(openUiSource(), log);
  const keeper = await startKeeper(config, { log, openUi });
  keepPermissions(permissionsOf(["keeper"]));
  await new Promise<void>((resolve) => {
    for (const signal of ["SIGTERM", "SIGINT"] as const) Deno.addSignalListener(signal, resolve);
  });
  log.info("keeper stopping");
  for (const signal of ["SIGTERM", "SIGINT"] as const) {
    Deno.addSignalListener(signal, () => Deno.exit(1));
  }
  await keeper.fleet.exchange.drain();
  setTimeout(() => Deno.exit(0), STOP_WITHIN_MS);
  await keeper.close();
  Deno.exit(0);
}

interface InitOptions extends SetupOptions {
  readonly archon?: string;
  readonly jwtFile: string;
  readonly credentialOut?: string;
  readonly reissue?: true;
  readonly setup?: true;
}

export async function init(given: InitOptions): Promise<void> {
  const options = { ...given, jwtFile: given.credentialOut ?? given.jwtFile };
  const { archon: aid, jwtFile, setup, name, hostDomain, redis, kid } = options;
  if (!setup && (name ?? hostDomain ?? redis ?? kid) !== undefined) {
    throw usageError("--name, --host-domain, --redis and --kid need --setup");
  }
  if (!setup && aid === undefined) {
    throw usageError("required option '--archon <aid>' not specified");
  }
  const { AID } = await import("../../soulstack/keeper/access/first_operator.ts");
  if (aid !== undefined && !AID.test(aid)) {
    throw usageError(
      `the operator ID in --archon must be 2 to 128 characters from a-z, 0-9 and ._@-: got ${
        JSON.stringify(aid)
      }`,
    );
  }
  const host = setup && await (await import("./setup.ts")).setUp(options);
  const config = await readConfig(options);
  if (aid !== undefined) await createOperator(config, aid, options);
  if (host !== undefined) {
    const { printNextSteps } = await import("./next_steps.ts");
    printNextSteps(config, host, aid !== undefined && jwtFile !== "-" ? jwtFile : undefined);
  } else if (jwtFile !== "-") {
    console.log(
      `The token of "${aid}" is in ${jwtFile}. Start the Keeper, then:\n  soulctl archon login --keeper-url URL --jwt-file ${
        shellWord(jwtFile)
      }`,
    );
  }
}

async function createOperator(
  config: KeeperConfig,
  aid: string,
  { jwtFile, reissue }: InitOptions,
): Promise<void> {
  const { initKeeper } = await import("../../soulstack/keeper/access/first_operator.ts");
  const keep = (jwt: string) => {
    if (jwtFile === "-") return console.log(jwt);
    try {
      Deno.writeTextFileSync(jwtFile, `${jwt}\n`, { mode: 0o400, createNew: true });
    } catch (cause) {
      throw new CodedError(
        "failedPrecondition",
        "Cannot write the token: to save the Keeper operator's API token, pass the path of a file that does not exist yet with --jwt-file",
        { cause },
      );
    }
  };
  await initKeeper(config, silentLogger, { aid, reissue, keep });
}

export async function rotateKey(options: Options): Promise<void> {
  const config = await readConfig(options);
  const { connect } = await import("../../soulstack/keeper/backends.ts");
  const { rotateSealKey } = await import("../../soulstack/keeper/seal_key.ts");
  await using stack = new AsyncDisposableStack();
  const { openAdminVault } = await import("./setup.ts");
  const admin = stack.adopt(await openAdminVault(config), (each) => each.close());
  const count = await rotateSealKey(stack.use(await connect(config, silentLogger)), admin);
  console.log(
    `Rotated the sealing key, and re-encrypted ${count} values. Start the Keepers again.`,
  );
}

export async function check(options: Options): Promise<void> {
  const { checkKeeper } = await import("../../soulstack/keeper/check.ts");
  for await (const { subject, fault } of checkKeeper(await readConfig(options))) {
    console.log(fault === undefined ? `ok      ${subject}` : `FAILED  ${subject}: ${fault}`);
    if (fault !== undefined) Deno.exitCode = 1;
  }
}
