// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { openCacheSpace } from "./cache_space.ts";

Deno.test("a cache gives up its least recently used files, and then takes no new ones", async () => {
  await using cleanup = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  const space = await openCacheSpace([folder], 1 << 20);
  const add = (name: string) =>
    space.add(
      `${folder}/${name}`,
      8_192,
      () => Deno.writeFile(`${folder}/${name}`, new Uint8Array(8_192)),
    );
  for (const name of ["used", "old", "recent"]) await add(name);
  space.use(`${folder}/used`);
  await space.giveWay(1);
  await rejects(add("refused"), /almost full/);
  await space.giveWay(0);
  await add("new");
  const names = [...Deno.readDirSync(folder)].map(({ name }) => name);
  deepStrictEqual(names.sort(), ["new", "recent", "used"]);
});
