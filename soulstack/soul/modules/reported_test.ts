// SPDX-License-Identifier: AGPL-3.0-or-later

/** The modules that need a whole system have their samples in `tests/hosts/reported_cases.ts`. @module */

import { dirname, resolve } from "node:path";
import type { JsonObject } from "@bufbuild/protobuf";
import { caseCount } from "../../../lib/base/testing_seed.ts";
import { hashOf } from "../host/disk.ts";
import { findProgram } from "../host/programs.ts";
import { openFolder, task } from "../testing.ts";
import { checkReported } from "../testing_reported.ts";

type Variants = [state: string, params: JsonObject][];

const OWNER = Deno.uid() === 0 ? { owner: 7 } : {};
const DOWNLOAD = "download";
const CHECKSUM = `sha256:${await hashOf(new TextEncoder().encode(DOWNLOAD))}`;

/** `path` is below the watched folder `out`, which has the directory `bin`. */
const SAMPLES: Readonly<Record<string, (path: string, url: string) => Variants>> = {
  archive: (path) =>
    ["v1", "v1", "v1", "v2"].map((
      name,
    ) => ["archive.extracted", {
      path: resolve(path, "../..", name),
      dest: dirname(path),
      ...OWNER,
    }]),
  file: (path) => [
    ["file.present", { path, content: "a", ...OWNER }],
    ["file.present", { path, content: "a", mode: "0644" }],
    ["file.symlink", { path, target: "bin", force: true, ...OWNER }],
    ["file.absent", { path }],
  ],
  directory: (path) =>
    [false, false, true].map((
      purge,
    ) => ["directory.present", {
      path,
      files: { "d/a": btoa("a") },
      links: { l: "d" },
      purge,
      ...OWNER,
    }]),
  git: (path) => [["git.cloned", { path, repo: resolve(path, "../../in") }]],
  line: (
    path,
  ) => [["line.present", { path, line: "a", create: true, ...OWNER }], ["line.absent", {
    path,
    line: "a",
  }]],
  block: (
    path,
  ) => [["block.present", { path, block: "a", create: true, ...OWNER }], ["block.absent", {
    path,
  }]],
  repo: (path) => [
    ["repo.present", { name: "f", dest: `${path}.list`, uri: "https://example.org", suite: "a" }],
    ["repo.absent", { name: "f", dest: `${path}.list` }],
  ],
  url: (
    path,
    url,
  ) => [["url.fetched", {
    path,
    url,
    checksum: CHECKSUM,
    allow_http: true,
    allow_private: true,
    ...OWNER,
  }]],
};

for (const [module, variantsOf] of Object.entries(SAMPLES)) {
  Deno.test(`core.${module} changes only what its dry run reports`, {
    ignore: module === "git" && !findProgram("git"),
  }, async () => {
    using host = openFolder("apt");
    await using server = Deno.serve(
      { hostname: "127.0.0.1", port: 0, onListen() {} },
      () => new Response(DOWNLOAD),
    );
    await host.sh(
      `mkdir -p out/bin in/bin in/data; touch in/bin/run in/data/users; tar cf v1 -C in .
      echo 2 >in/bin/run; tar cf v2 -C in bin`,
    );
    if (module === "git") {
      await host.sh(
        "cd in; git init -q -b main; git add .; git -c user.name=a -c user.email=a@example.org commit -qm a",
      );
    }
    const tasks = variantsOf(host.at("out/f"), `http://127.0.0.1:${server.addr.port}/`)
      .map(([state, params]) => task(state, params));
    await checkReported(host, { tasks, paths: host.at("out") }, caseCount(8, 60));
  });
}
