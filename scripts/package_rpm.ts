// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds the RPM package from the files and maintainer scripts of the main Debian package.
 *
 * Usage: `package_rpm.ts [--out FOLDER]`. It needs `rpmbuild`.
 *
 * @module
 */

import { dirname, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { VERSION } from "../lib/base/version.ts";
import { layOutFiles, readPackageSource } from "./package_deb.ts";
import { runScript, runTool, withTempDir } from "./release/tool.ts";
import { ROOT } from "./tree.ts";

/** The Debian package's metadata and scripts, as a spec file for the files in `_sourcedir`. */
async function writeSpec(): Promise<string> {
  const read = async (name: string) => (await readPackageSource(name)).replaceAll("%", "%%");
  const [, summary, description] = /^Description: (.*)\n([^]*)/m.exec(await read("control")) ?? [];
  return `# Stripping would remove the program from the executable.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
# Every version of RPM reads gzip.
%global _binary_payload w6.gzdio

Name: batuta
Version: ${VERSION}
Release: 1
Summary: ${summary}
License: AGPL-3.0-or-later
Group: System/Servers
AutoReqProv: no
Requires: libc.so.6(GLIBC_2.27)(64bit), libgcc_s.so.1()(64bit)
Requires(pre): /usr/sbin/groupadd, /usr/sbin/useradd
Requires(post): coreutils, grep, sed

%description
${description?.replace(/^ /gm, "")}
%install
cp -a "%{_sourcedir}/usr" "%{buildroot}/"

%pre
set -e
getent group batuta > /dev/null || /usr/sbin/groupadd -r batuta
getent passwd batuta > /dev/null ||
  /usr/sbin/useradd -r -g batuta -M -d /var/lib/batuta -s /sbin/nologin batuta

%post
set -- configure
${await read("postinst")}
%preun
# The argument is the number of versions that remain, so it is not 0 in an upgrade.
[ "$1" = 0 ] || exit 0
set -- remove
${await read("prerm")}
%postun
if [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi

%files
%defattr(-,root,root,755)
/usr/bin/*
/usr/lib/systemd/system/batuta.service
/usr/share/bash-completion/completions/*
/usr/share/batuta
/usr/share/doc/batuta
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/site-functions/*
`;
}

/** Builds the package in a folder and returns its path. Compiles unless given `built`. */
export function packageRpm(out: string, built?: string): Promise<string> {
  return withTempDir(async (top) => {
    await runTool("rpmbuild", ["--version"]); // Fails before the slow steps.
    const [sources, spec] = [join(top, "SOURCES"), join(top, "batuta.spec")];
    await layOutFiles(sources, built);
    // Only Debian's zsh reads vendor-completions.
    const zsh = join(sources, "usr/share/zsh");
    await Deno.rename(join(zsh, "vendor-completions"), join(zsh, "site-functions"));
    await Deno.writeTextFile(spec, await writeSpec());
    const name = `batuta-${VERSION}-1.x86_64.rpm`;
    const file = resolve(out, name);
    await Deno.mkdir(out, { recursive: true });
    const macros = {
      _topdir: top,
      _dbpath: join(top, "database"),
      _rpmdir: dirname(file),
      _rpmfilename: name,
      _buildhost: "localhost",
    };
    const options = Object.entries(macros).flatMap((macro) => ["--define", macro.join(" ")]);
    await runTool("rpmbuild", ["-bb", "--quiet", "--target", "x86_64-linux", ...options, spec]);
    return file;
  });
}

if (import.meta.main) {
  await runScript(async () => {
    const { values } = parseArgs({ args: Deno.args, options: { out: { type: "string" } } });
    console.log(await packageRpm(values.out ?? join(ROOT, "dist")));
  });
}
