// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds a small Debian root file system with debootstrap, once, and keeps it in the user's cache.
 * It also has the tools of other distributions, so that their backends are tested with real
 * programs.
 *
 * @module
 */

import { strictEqual } from "node:assert/strict";
import { join } from "node:path";
import { discard, findOnDisk, hashOf } from "../../soulstack/soul/host/disk.ts";
import { networkEnvironment } from "../../soulstack/soul/host/programs.ts";
import { outputOf } from "../../soulstack/soul/testing.ts";

const PACKAGES = [
  "systemd,systemd-sysv,libpam-systemd,dbus,procps,iproute2,cron,gpg,gpg-agent",
  "ufw,firewalld,dnf,rpm,createrepo-c,openrc",
].join(",");
const RECIPE = ["--variant=minbase", `--include=${PACKAGES}`, "bookworm"];

/** Packages that tests install. They are downloaded with the dependencies that the root lacks. */
const OFFERED =
  "nginx postgresql-15 openssh-server sudo git dnf-plugins-core haproxy socat python3-apt";

/** Downloads packages into the working directory and indexes them. Uses only that directory. */
const DOWNLOAD = String.raw`root=$1; mkdir -p state/lists/partial partial none
get() {
  apt-get -qq -o Dir::State="$PWD/state" -o Dir::State::status="$root/var/lib/dpkg/status" \
    -o Dir::Cache="$PWD/state" -o Dir::Cache::archives="$PWD" -o Dir::Log="$PWD/state" \
    -o Dir::Etc::sourcelist="$root/etc/apt/sources.list" -o Dir::Etc::sourceparts="$PWD/none" \
    -o Dir::Etc::preferencesparts="$PWD/none" -o Dir::Etc::trustedparts="$root/etc/apt/trusted.gpg.d" \
    -o Acquire::Languages=none -o Acquire::Retries=3 -o APT::Sandbox::User=root "$@"
}
get update
get install --download-only --no-install-recommends $2
rm -r state partial none
for file in *.deb; do
  name=$(echo $file | tr -d %); [ $name = $file ] || mv $file $name
  dpkg-deb -f $name
  printf "Filename: ./$name\nSize: $(stat -c %s $name)\nSHA256: $(sha256sum $name | cut -c-64)\n\n"
done >Packages`;

/** Returns a folder of the user's cache, which `fill` makes if no earlier run has. */
async function cached(
  recipe: readonly string[],
  fill: (folder: string) => Promise<unknown>,
): Promise<string> {
  const cache = join(Deno.env.get("XDG_CACHE_HOME") ?? `${Deno.env.get("HOME")}/.cache`, "batuta");
  const root = join(
    cache,
    `debian-${(await hashOf(new TextEncoder().encode(recipe.join(" ")))).slice(0, 12)}`,
  );
  await Deno.mkdir(cache, { recursive: true });
  using lock = await Deno.open(`${root}.lock`, { create: true, write: true });
  await lock.lock(true);
  if (findOnDisk(root)) return root;
  const part = `${root}.part`;
  discard(part);
  await Deno.mkdir(part);
  await fill(part);
  await Deno.rename(part, root);
  return root;
}

/** Returns the path of the cached root file system. Callers must not write to it. */
export function prepareDebianRoot(): Promise<string> {
  return cached(RECIPE, bootstrap);
}

/** Returns the path of a cached apt repository with real packages for that root. */
export async function prepareDebianPackages(): Promise<string> {
  const root = await prepareDebianRoot();
  return await cached(
    [...RECIPE, OFFERED],
    (cwd) => outputOf(["sh", "-ec", DOWNLOAD, "sh", root, OFFERED], cwd, networkEnvironment()),
  );
}

async function bootstrap(part: string): Promise<void> {
  await Deno.mkdir(`${part}/etc/dpkg/dpkg.cfg.d`, { recursive: true });
  await Deno.writeTextFile(`${part}/etc/dpkg/dpkg.cfg.d/no-sync`, "force-unsafe-io\n");
  // Run in namespaces, so that debootstrap leaves no mounts or processes behind, even if it fails.
  const { code, stdout, stderr } = await new Deno.Command("unshare", {
    args: [
      "--mount",
      "--pid",
      "--kill-child",
      "env",
      "-u",
      "TMPDIR",
      "debootstrap",
      ...RECIPE,
      part,
    ],
  }).output();
  strictEqual(
    code,
    0,
    [stdout.slice(-2000), stderr].map((bytes) => new TextDecoder().decode(bytes)).join(""),
  );
}
