// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds the container image as an OCI archive, without Docker and without a base image.
 *
 * Usage: `package_image.ts [--out FOLDER] [--arch amd64|arm64]`
 *
 * @module
 */

import { join } from "node:path";
import { parseArgs } from "node:util";
import { SERVER_ENVIRONMENT } from "../lib/base/environment.ts";
import { VERSION } from "../lib/base/version.ts";
import { LINK_NAMES } from "../cli/roles.ts";
import { compile } from "./compile.ts";
import { type Entry, writeImage } from "./release/oci.ts";
import { type Architecture, ARCHITECTURES, findLibraries, NATIVE } from "./release/platforms.ts";
import { runScript, withTempDir } from "./release/tool.ts";
import { ROOT } from "./tree.ts";

/** The user and group ID of the server. The Helm chart names it too. */
const USER = 65532;
const HOME = "/var/lib/batuta";

const CONFIG = {
  User: `${USER}:${USER}`,
  Entrypoint: ["/usr/bin/batuta"],
  Cmd: ["serve", "--config", "/etc/batuta/batuta.yaml"],
  Env: [
    "PATH=/usr/bin",
    `HOME=${HOME}`,
    `DENO_DIR=${HOME}/cache`,
    "DENO_TLS_CA_STORE=mozilla,system",
    ...Object.entries(SERVER_ENVIRONMENT).map((pair) => pair.join("=")),
  ],
  WorkingDir: HOME,
  Volumes: { [HOME]: {} },
  ExposedPorts: { "8090/tcp": {}, "8095/tcp": {}, "8443/tcp": {}, "50180/udp": {} },
  Labels: {
    "org.opencontainers.image.title": "Batuta",
    "org.opencontainers.image.version": VERSION,
    "org.opencontainers.image.licenses": "AGPL-3.0-or-later",
  },
};

const SYSTEM_FILES: readonly Entry[] = [
  {
    path: "etc/passwd",
    content: `root:x:0:0::/:/sbin/nologin\nbatuta:x:${USER}:${USER}::${HOME}:/sbin/nologin\n`,
  },
  { path: "etc/group", content: `root:x:0:\nbatuta:x:${USER}:\n` },
  { path: "etc/nsswitch.conf", content: "passwd: files\ngroup: files\nhosts: files dns\n" },
  ...["dev", "etc/batuta", "etc/ssl/certs", "proc", "run", "sys"].map((path) => ({ path })),
  { path: "tmp", mode: 0o1777 },
  { path: HOME.slice(1), mode: 0o750, owner: USER },
];

/** Builds the image around an executable for the architecture, and returns the archive's path. */
export async function packageImage(
  out: string,
  program: string,
  architecture: Architecture,
): Promise<string> {
  const libraries = Array.from(findLibraries(architecture), ([path, source]) => ({
    path,
    content: Deno.readFileSync(source),
    mode: path.startsWith("lib") ? 0o755 : 0o644,
  }));
  const application = [
    { path: "usr/bin/batuta", content: await Deno.readFile(program), mode: 0o755 },
    ...LINK_NAMES.map((name) => ({ path: `usr/bin/${name}`, link: "batuta" })),
    { path: "usr/share/doc/batuta/copyright", content: await Deno.readFile(join(ROOT, "LICENSE")) },
  ];
  const layers = [[...SYSTEM_FILES, ...libraries], application];
  const file = join(out, `batuta-${VERSION}-${architecture}.oci.tar`);
  await Deno.mkdir(out, { recursive: true });
  await Deno.writeFile(
    file,
    await writeImage({ name: "batuta", tag: VERSION, architecture, config: CONFIG, layers }),
  );
  return file;
}

async function main(): Promise<void> {
  const { values: { out = join(ROOT, "dist"), arch = NATIVE } } = parseArgs({
    args: Deno.args,
    options: { out: { type: "string" }, arch: { type: "string" } },
  });
  const architecture = ARCHITECTURES.find((name) => name === arch);
  if (architecture === undefined) {
    throw new Error(`--arch must be ${ARCHITECTURES.join(" or ")}: got "${arch}"`);
  }
  findLibraries(architecture); // Fails before the slow steps.
  await withTempDir(async (folder) => {
    const program = join(folder, "batuta");
    await compile({ main: join(ROOT, "main.ts"), out: program, architecture });
    console.log(await packageImage(out, program, architecture));
  });
}

if (import.meta.main) await runScript(main);
