// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts Keepers in the test process, with their own PostgreSQL, Redis and Vault. @module */

import { join } from "node:path";
import { createLogger } from "../../lib/base/log.ts";
import { commitFiles } from "../../lab/services/repository.ts";
import { listMissingPrograms, startServices } from "../../lab/services/services.ts";
import type { ValueMap } from "../../lib/lang/template/values.ts";
import { mergeDeeply } from "../../soulstack/destiny/value.ts";
import { initKeeper } from "../../soulstack/keeper/access/first_operator.ts";
import type { UiHandler } from "../../soulstack/keeper/api/routes.ts";
import { parseKeeperConfig } from "../../soulstack/keeper/config/config.ts";
import { startKeeper } from "../../soulstack/keeper/serve.ts";
import { openDatabase } from "../../soulstack/keeper/store/database.ts";

const MISSING = listMissingPrograms();

export type Stack = Awaited<ReturnType<typeof startStack>>;

/** Declares a test that gets its own backends. It is skipped if a required program is missing. */
export function stackTest(
  name: string,
  body: (stack: Stack, t: Deno.TestContext) => Promise<void>,
): void {
  const ignore = MISSING.length > 0;
  Deno.test(ignore ? `${name} (needs ${MISSING.join(", ")})` : name, { ignore }, async (t) => {
    await using stack = await startStack();
    await body(stack, t);
  });
}

/** Starts the backends and creates the schema and the operator `admin`. Starts no Keeper. */
export async function startStack() {
  await using starting = new AsyncDisposableStack();
  const folder = starting.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const services = starting.adopt(await startServices(folder), (each) => each.close());
  const logs: string[] = [];
  const log = createLogger({ level: "debug", write: (line) => void logs.push(line) });
  const document = (kid: string, overrides: object = {}) =>
    JSON.stringify(mergeDeeply(services.document(kid) as ValueMap, overrides as ValueMap));
  const config = parseKeeperConfig(document("init"));
  let token = "";
  await initKeeper(config, log, { aid: "admin", keep: (jwt) => token = jwt });
  const sql = starting.adopt(
    await openDatabase(services.postgres.dsn, config.postgres),
    (each) => each.end({ timeout: 1 }),
  );
  const commit = async (name: string, files: Readonly<Record<string, string>>, tag?: string) => {
    await commitFiles(join(folder, "git", name), files, tag);
    return `file://${join(folder, "git", name)}`;
  };
  const stack = starting.move();
  return {
    services,
    folder,
    caFile: services.caFile,
    sql,
    log,
    logs,
    token,
    /** Returns the content of a `keeper.yml`. */
    document,
    /** Commits to the branch `main` of a repository, and returns its address. */
    commit,
    async register(name: string, files: Readonly<Record<string, string>>) {
      const git = await commit(name, files);
      await sql`insert into services (name, git, ref) values (${name}, ${git}, 'main')`;
    },
    /** Starts a Keeper, which is closed with the stack unless the test closes it earlier. */
    async startKeeper(kid: string, overrides: object = {}, openUi?: () => UiHandler) {
      return stack.adopt(
        await startKeeper(parseKeeperConfig(document(kid, overrides)), { log, openUi }),
        (each) => each.close(),
      );
    },
    defer: (close: () => void | Promise<void>) => stack.defer(close),
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  };
}
