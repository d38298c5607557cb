// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Test cases for the package and repository modules. They run in a container, which builds and
 * signs the test packages itself.
 *
 * @module
 */

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import type { JsonObject } from "@bufbuild/protobuf";
import { converge, expect, refuse, task } from "../../soulstack/soul/testing.ts";
import { type Cases, offerPackages } from "./container.ts";

const name = "demo";

const removeOnly = (...name: string[]) => task("pkg.absent", { name });
const REMOVE_ALL = task("pkg.absent", { name, allow_remove: true });

/** A script that builds a signed apt repository and prints its public key. */
const MAKE_APT_REPOSITORY = String.raw`mkdir -p /opt/repo /tmp/p/DEBIAN /tmp/p/etc; cd /opt/repo
build() {
  printf "Package: $1\nVersion: $2\nArchitecture: all\nMaintainer: test\nDescription: test\n$3" >/tmp/p/DEBIAN/control
  rm -f /tmp/p/etc/*; echo $2 >/tmp/p/etc/$1; echo /etc/$1 >/tmp/p/DEBIAN/conffiles
  dpkg-deb -Znone -b /tmp/p $1$2.deb >&2
  cat /tmp/p/DEBIAN/control
  printf "Filename: ./$1$2.deb\nSize: $(stat -c %s $1$2.deb)\nSHA256: $(sha256sum $1$2.deb | cut -c-64)\n\n"
}
{ build demo 1.0; build demo 2.0; build addon 1.0 'Depends: demo\n'; build rival 1.0 'Conflicts: demo\n'
  build heir 1.0 'Conflicts: rival\nReplaces: rival\n'; build lib64 1.0 'Provides: lib, mta\n'
  build mailer 1.0 'Provides: mta\n'; } >Packages
build local 1.0 'Depends: mailer\n' >/dev/null
gpg --batch --passphrase '' --quick-generate-key test ed25519
printf "Date: $(date -Ru)\nSHA256:\n $(sha256sum Packages | cut -c-64) $(stat -c %s Packages) Packages\n" | gpg --clearsign >InRelease
gpg --armor --export`;

const MAKE_DNF_REPOSITORY = String.raw`rm /etc/os-release; echo ID=fedora >/etc/os-release
mkdir -p /etc/dnf/vars /etc/rpm; echo 1 >/etc/dnf/vars/releasever
build() {
  printf "Name: $1\nVersion: $2\nRelease: 1\nSummary: test\nLicense: none\nBuildArch: noarch\n$3%%description\n%%files\n" >/tmp/spec
  rpmbuild -bb --define '_rpmdir /opt/repo' /tmp/spec
}
build demo 1.0; build demo 2.0; build addon 1.0 'Requires: demo\nProvides: plugin\n'
build old 1.0; build heir 1.0 'Obsoletes: old < 2\nProvides: old = 2\n'
build stuck 1.0; build stuck 2.0 'Requires: absent\n'
createrepo_c /opt/repo`;

export const PACKAGE_CASES: Cases = {
  async "core.repo and core.pkg drive apt with a signed repository"(host) {
    const repo = task("repo.present", {
      name,
      uri: "file:/opt/repo",
      suite: "./",
      gpg_key: await host.sh(MAKE_APT_REPOSITORY),
    });
    const old = task("pkg.installed", { name, version: "1.0" });
    await converge(host, repo);
    await converge(host, old, "unknown");
    await host.sh("echo mine >/etc/demo");
    await expect(host, "ok", [task("pkg.installed", { name })]);
    strictEqual((await converge(host, task("pkg.latest", { name }))).registerData?.version, "2.0");
    await expect(host, "unknown", [task("pkg.latest", { name })], true);
    await converge(host, old);
    deepStrictEqual((await converge(host, task("pkg.upgraded"))).registerData?.packages, [name]);
    await converge(host, old);
    strictEqual(await host.sh("dpkg-query -W demo; cat /etc/demo"), "demo\t1.0\nmine");
    await refuse(host, task("pkg.installed", { name, version: "3.0" }), /only 2.0, 1.0/, "unknown");
    await refuse(host, task("pkg.installed", { name: "add.n" }), /not_offered/, "unknown");
    await refuse(host, task("pkg.installed", { name: "rival" }), /remove is disabled/, "unknown");
    await host.sh("dpkg --unpack /opt/repo/addon1.0.deb");
    const addon = task("pkg.installed", { name: "addon" });
    await converge(host, addon);
    await host.sh("apt-mark auto demo addon");
    await expect(host, "ok", [old], true);
    await expect(host, "ok", [addon]);
    strictEqual(await host.sh("apt-mark showauto demo addon"), "demo");
    await refuse(host, removeOnly(name), /depend on it \(addon\)/);
    await expect(host, "changed changed", [removeOnly("addon"), removeOnly(name)], true);
    await converge(host, removeOnly(name, "addon"));
    await converge(host, addon);
    await expect(host, "changed unknown", [REMOVE_ALL, addon], true);
    match(String((await converge(host, REMOVE_ALL)).warnings), /addon, demo/);
    await host.sh("rm -r /opt/repo");
    await refuse(host, task("pkg.latest", { name: "bash" }), /lists_stale/, "unknown");
    await converge(host, task("repo.absent", { name }));
  },

  async "core.pkg handles lists, holds, files, virtual and replacing packages with apt"(host) {
    const installed = (params: JsonObject) => task("pkg.installed", params);
    const gpg_key = await host.sh(MAKE_APT_REPOSITORY);
    await converge(
      host,
      task("repo.present", { name, uri: "file:/opt/repo", suite: "./", gpg_key }),
    );
    await host.sh("apt-get -qq update");
    await refuse(host, installed({ name: "mta" }), /name one of lib64, mailer/);
    const { registerData } = await converge(
      host,
      installed({ name: ["demo=1.0", "lib", "bash"], hold: true }),
    );
    deepStrictEqual([Object(registerData?.versions).demo, Object(registerData?.versions).lib], [
      "1.0",
      "1.0",
    ]);
    await expect(host, "ok", [installed({ name: ["mta", "lib"] })], true);
    const [latest] = await expect(host, "ok", [task("pkg.latest", { name })]);
    match(String(latest?.warnings), /held at 1.0/);
    await refuse(host, installed({ name, version: "2.0" }), /held package "demo"/);
    await refuse(host, task("pkg.absent", { name }), /held package "demo"/);
    await converge(host, installed({ name, version: "2.0", hold: true }));
    strictEqual(
      await host.sh("apt-mark showhold; dpkg-query -W demo"),
      "bash\ndemo\nlib64\ndemo\t2.0",
    );
    await converge(host, installed({ name: [name, "lib"], hold: false }));
    await converge(host, installed({ name: "rival", allow_remove: true }));
    match(String((await converge(host, installed({ name: "heir" }))).warnings), /removed: rival/);
    await converge(host, installed({ path: "/opt/repo/local1.0.deb" }));
    await converge(host, task("pkg.absent", { name: ["heir", "lib64", "demo"] }));
    strictEqual(
      await host.sh("dpkg -l demo rival heir lib64 local mailer | awk '/^ii/ { print $2 }'"),
      "local\nmailer",
    );
  },

  async "core.pkg lets dpkg finish after a timeout, and completes what a crash has left"(host) {
    const build = (name: string, postinst: string) =>
      host.sh(String.raw`mkdir -p /tmp/${name}/DEBIAN; cd /tmp/${name}/DEBIAN
        printf 'Package: ${name}\nVersion: 1\nArchitecture: all\nMaintainer: t\nDescription: t\n' >control
        printf '#!/bin/sh\n%s\n' '${postinst}' >postinst; chmod 755 postinst
        dpkg-deb -Znone -b .. /opt/${name}.deb`);
    const install = (name: string, timeout = "") =>
      task("pkg.installed", { path: `/opt/${name}.deb` }, { timeout });
    await build("crash", "[ -e /run/once ] || { touch /run/once; kill -9 $PPID; }");
    await host.sh("! dpkg -i /opt/crash.deb");
    await build("slow", "sleep 11");
    const [late] = await expect(host, "timed_out", [install("slow", "10s")]);
    match(String(late?.warnings), /interrupted transaction was completed.*was completed first/);
    await expect(host, "ok ok", [install("slow"), install("crash")]);
    strictEqual(await host.sh("dpkg --audit"), "");
  },

  async "core.pkg reads the RPM database and sets holds on ALT Linux"(host) {
    await host.sh(
      `${MAKE_DNF_REPOSITORY}; echo ID=altlinux >/etc/os-release; rpm -i /opt/repo/noarch/demo-1*`,
    );
    await expect(host, "ok", [task("pkg.installed", { name, version: "1:1.0-1:p11+1.2@3" })]);
    await converge(host, task("pkg.installed", { name, hold: true }));
    match(await host.sh("apt-config dump"), /^RPM::Hold:: "\^demo\$";$/m);
    await refuse(host, task("pkg.absent", { name }), /held package/);
    await converge(host, task("pkg.installed", { name, hold: false }));
  },

  async "core.repo and core.pkg drive dnf"(host) {
    await host.sh(MAKE_DNF_REPOSITORY);
    const old = task("pkg.installed", { name, version: "1.0" });
    await converge(host, task("repo.present", { name, uri: "file:///opt/repo", gpg_check: false }));
    await converge(host, old, "unknown");
    strictEqual(
      (await converge(host, task("pkg.latest", { name }))).registerData?.version,
      "2.0-1",
    );
    await converge(host, old);
    await host.sh("echo best=False >>/etc/dnf/dnf.conf; rpm -i /opt/repo/noarch/stuck-1*");
    const { packages, kept_back } = (await converge(host, task("pkg.upgraded"))).registerData ?? {};
    deepStrictEqual([packages, kept_back], [[name], ["stuck"]]);
    const [again] = await expect(host, "ok", [task("pkg.upgraded")]);
    match(String(again?.warnings), /kept back.*: stuck/);
    await host.sh("rpm -e stuck");
    await converge(host, old);
    strictEqual(await host.sh("rpm -qa"), "demo-1.0-1.noarch");
    await converge(host, task("pkg.installed", { name: ["plugin", "old"] }));
    await refuse(host, removeOnly(name), /depend on it \(addon\)/);
    await host.sh("dnf -y mark remove demo");
    await converge(host, removeOnly("addon"));
    await converge(host, task("pkg.installed", { name: [name, "addon"] }));
    match(String((await converge(host, REMOVE_ALL)).warnings), /demo, addon/);
    await offerPackages(host);
    await host.sh(`dpkg -x /opt/packages/dnf-plugins-core_* /opt/plugins; cd /opt/plugins
      find . -name 'versionlock.*' -o -name dnfpluginscore | xargs -I@ cp -r --parents @ /`);
    await converge(
      host,
      task("pkg.installed", { path: "/opt/repo/noarch/demo-1.0-1.noarch.rpm", hold: true }),
    );
    await expect(host, "ok", [task("pkg.latest", { name })]);
    await converge(host, task("pkg.installed", { name, version: "2.0", hold: false }));
    strictEqual(await host.sh("rpm -qa | sort"), "demo-2.0-1.noarch\nheir-1.0-1.noarch");
    await converge(host, task("repo.absent", { name }));
  },
};
