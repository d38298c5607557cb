// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Makes the Debian packages: the one executable with its systemd unit, completion and documents, and
 * two small ones that run it as Keeper and as agent.
 *
 * Usage: `package_deb.ts [--out FOLDER]`. It needs `dpkg-deb`.
 *
 * @module
 */

import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { formatError } from "../lib/base/errors.ts";
import { VERSION } from "../lib/base/version.ts";
import { LINK_NAMES } from "../cli/roles.ts";
import { compile, probe } from "./compile.ts";
import { runTool } from "./release/tool.ts";
import { listFiles, ROOT } from "./tree.ts";

const SOURCES = join(ROOT, "scripts/deb");
const SCRIPTS = ["postinst", "prerm", "postrm"] as const;

/** Where each shell looks for completions. */
const COMPLETIONS: Readonly<Record<string, string>> = {
  bash: "usr/share/bash-completion/completions/batuta",
  fish: "usr/share/fish/vendor_completions.d/batuta.fish",
  zsh: "usr/share/zsh/vendor-completions/_batuta",
};

async function put(
  root: string,
  path: string,
  content: string | Uint8Array,
  mode = 0o644,
): Promise<void> {
  const file = join(root, path);
  await Deno.mkdir(join(file, ".."), { recursive: true });
  await writeFile(file, content);
  await Deno.chmod(file, mode);
}

/** Reads one of the files in `scripts/deb/`. */
export function readPackageSource(name: string): Promise<string> {
  return Deno.readTextFile(join(SOURCES, name));
}

/** Lays out the files that the Debian and RPM packages install. Compiles unless given `built`. */
export async function layOutFiles(root: string, built?: string): Promise<void> {
  const program = join(root, "usr/bin/batuta");
  await Deno.mkdir(join(root, "usr/bin"), { recursive: true });
  if (built === undefined) await compile({ main: join(ROOT, "main.ts"), out: program });
  else await runTool("cp", ["--", built, program]);
  for (const name of LINK_NAMES) await Deno.symlink("batuta", join(root, "usr/bin", name));
  for (const [shell, path] of Object.entries(COMPLETIONS)) {
    await put(root, path, `${await probe(program, ["ctl", "completion", shell])}\n`);
  }
  const read = (path: string): Promise<string> => Deno.readTextFile(path);
  await put(root, "usr/lib/systemd/system/batuta.service", await read(`${SOURCES}/batuta.service`));
  await put(root, "usr/share/batuta/batuta.yaml", await read(`${SOURCES}/batuta.yaml`));
  const monitoring = join(ROOT, "deploy/monitoring");
  for (const file of listFiles(monitoring).filter((name) => !name.endsWith(".test.yaml"))) {
    await put(root, `usr/share/batuta/monitoring/${file}`, await read(join(monitoring, file)));
  }
  await put(root, "usr/share/doc/batuta/copyright", await read(join(ROOT, "LICENSE")));
  for (const document of listFiles(join(ROOT, "docs"))) {
    const content = await Deno.readFile(join(ROOT, "docs", document));
    await put(root, `usr/share/doc/batuta/${document}`, content);
  }
}

/** Lays out the main package below a folder. */
async function layOut(root: string, built?: string): Promise<void> {
  await layOutFiles(root, built);
  const { size } = await Deno.stat(join(root, "usr/bin/batuta"));
  const control = (await readPackageSource("control")).replace("@VERSION@", VERSION)
    .replace("@SIZE@", String(Math.ceil(size / 1024)));
  await put(root, "DEBIAN/control", control);
  for (const script of SCRIPTS) {
    await put(root, `DEBIAN/${script}`, await readPackageSource(script), 0o755);
  }
}

/** Lays out a package that has a unit and its configuration. */
async function layOutUnit(root: string, name: string): Promise<void> {
  const read = (file: string): Promise<string> => Deno.readTextFile(join(SOURCES, name, file));
  await put(root, `usr/lib/systemd/system/${name}.service`, await read(`${name}.service`));
  await put(root, `etc/${name}/${name}.yml`, await read(`${name}.yml`));
  await put(root, "DEBIAN/conffiles", `/etc/${name}/${name}.yml\n`);
  await put(root, "DEBIAN/control", (await read("control")).replaceAll("@VERSION@", VERSION));
  for (const script of SCRIPTS) await put(root, `DEBIAN/${script}`, await read(script), 0o755);
}

/** Builds the main package, or that of a Soul Stack unit, in a folder and returns its path. */
export async function packageDeb(
  out: string,
  unit?: "keeper" | "soul",
  built?: string,
): Promise<string> {
  const root = await Deno.makeTempDir();
  try {
    // The temporary folder is private, but the package's root must be world-readable.
    await Deno.chmod(root, 0o755);
    await (unit ? layOutUnit(root, unit) : layOut(root, built));
    await Deno.mkdir(out, { recursive: true });
    const file = join(
      out,
      unit ? `batuta-${unit}_${VERSION}_all.deb` : `batuta_${VERSION}_amd64.deb`,
    );
    // Use xz: older systems cannot read zstd, the newer default.
    await runTool("dpkg-deb", ["--root-owner-group", "-Zxz", "-z1", "--build", root, file]);
    return file;
  } finally {
    await Deno.remove(root, { recursive: true });
  }
}

if (import.meta.main) {
  const { values } = parseArgs({ args: Deno.args, options: { out: { type: "string" } } });
  try {
    for (const unit of [undefined, "keeper", "soul"] as const) {
      console.log(await packageDeb(values.out ?? join(ROOT, "dist"), unit));
    }
  } catch (error) {
    console.error(formatError(error));
    Deno.exit(1);
  }
}
