// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import {
  browserLaunch,
  editorLaunch,
  findPlatformRefusal,
  inHome,
  inKubeFolder,
  isBelow,
  isFileBusy,
  ownConfigFile,
  type Platform,
  splitPathList,
  stopSignals,
} from "./platform.ts";

function on(os: Platform["os"], env: Record<string, string> = {}, ...files: string[]): Platform {
  return { os, variable: (name) => env[name], exists: (path) => files.includes(path) };
}

const UNIX = { HOME: "/u/ann" };
const WINDOWS = { USERPROFILE: "C:\\ann", APPDATA: "C:\\roaming" };

Deno.test("a new settings file is in the platform's folder, and an existing one stays in use", () => {
  const cases: [Platform, string | undefined][] = [
    [on("linux", UNIX), "/u/ann/.config/a"],
    [on("darwin", UNIX), "/u/ann/Library/Application Support/a"],
    [on("windows", WINDOWS), "C:\\roaming\\a"],
    [on("windows", { USERPROFILE: "C:\\ann" }), "C:\\ann\\AppData\\Roaming\\a"],
    [on("windows", { ...WINDOWS, HOME: "H:\\" }), "C:\\roaming\\a"],
    [on("darwin", UNIX, "/u/ann/.config/a"), "/u/ann/.config/a"],
    [on("windows", WINDOWS, "C:\\ann\\.config\\a"), "C:\\ann\\.config\\a"],
    [on("windows", { ...WINDOWS, HOME: "H:\\" }, "H:\\.config\\a"), "H:\\.config\\a"],
    [on("darwin", { ...UNIX, XDG_CONFIG_HOME: "/x" }, "/u/ann/.config/a"), "/x/a"],
    [on("windows", { ...WINDOWS, XDG_CONFIG_HOME: "X:/x" }), "X:\\x\\a"],
    [on("linux"), undefined],
    [on("windows"), undefined],
  ];
  for (const [platform, path] of cases) strictEqual(ownConfigFile(platform, "a"), path);
});

Deno.test("the files of kubectl and talosctl are where those programs look", () => {
  const env = { ...WINDOWS, HOME: "G:\\git", HOMEDRIVE: "H:", HOMEPATH: "\\ann" };
  const config = (...files: string[]) => inKubeFolder(on("windows", env, ...files), "config");
  strictEqual(config("G:\\git", "C:\\ann"), "G:\\git\\.kube\\config");
  strictEqual(config("H:\\ann", "C:\\ann"), "C:\\ann\\.kube\\config");
  strictEqual(config("G:\\git", "H:\\ann\\.kube\\config"), "H:\\ann\\.kube\\config");
  strictEqual(inHome(on("windows", env), ".talos"), "C:\\ann\\.talos");
  for (const os of ["linux", "darwin"] as const) {
    strictEqual(inKubeFolder(on(os, UNIX), "config"), "/u/ann/.kube/config");
    strictEqual(inKubeFolder(on(os), "config"), undefined);
  }
});

Deno.test("a list of paths has the platform's separator", () => {
  deepStrictEqual(splitPathList(on("windows"), 'C:\\a;;"D:\\b;c";'), ["C:\\a", "D:\\b;c"]);
  for (const os of ["linux", "darwin"] as const) {
    deepStrictEqual(splitPathList(on(os), ":/a;b::/c"), ["/a;b", "/c"]);
  }
});

Deno.test("another drive or share is outside a directory", () => {
  const windows = on("windows");
  ok(isBelow(windows, "C:\\repo", "c:\\Repo\\..a"));
  for (const path of ["D:\\repo\\a", "\\\\host\\share\\a", "C:\\repo2\\a"]) {
    ok(!isBelow(windows, "C:\\repo", path), path);
  }
  ok(isBelow(on("linux"), "/repo", "/repo/a") && !isBelow(on("darwin"), "/repo", "/a"));
});

Deno.test("the browser gets the URL as one argument, without a shell", () => {
  const url = "https://a.test/?a=1&b=%PATH%";
  deepStrictEqual(browserLaunch(on("linux"), url), { program: "xdg-open", args: [url] });
  deepStrictEqual(browserLaunch(on("darwin"), url), { program: "open", args: [url] });
  deepStrictEqual(browserLaunch(on("windows", { SystemRoot: "D:\\W" }), url), {
    program: "D:\\W\\System32\\rundll32.exe",
    args: ["url.dll,FileProtocolHandler", url],
  });
  strictEqual(browserLaunch(on("windows", { BROWSER: "firefox" }), url).program, "firefox");
});

Deno.test("an editor may have arguments, and spaces in its path", () => {
  const words = (platform: Platform): string[] => {
    const { program, args } = editorLaunch(platform, "f");
    return [program, ...args];
  };
  deepStrictEqual(words(on("linux")), ["vi", "f"]);
  deepStrictEqual(words(on("linux", { EDITOR: " sed -i s/(/)/" })), ["sed", "-i", "s/(/)/", "f"]);
  deepStrictEqual(words(on("darwin", { VISUAL: "/a b", EDITOR: "c" }, "/a b")), ["/a b", "f"]);
  for (const EDITOR of ['"/a b" -w', "/a\\ b -w"]) {
    deepStrictEqual(words(on("darwin", { EDITOR })), [
      "/bin/sh",
      "-c",
      `${EDITOR} "$1"`,
      "sh",
      "f",
    ]);
  }
  const line = (env: Record<string, string>) => words(on("windows", env, "C:\\a b.exe")).at(-1);
  strictEqual(line({}), '"notepad "%BATUTA_EDITED_FILE%""');
  strictEqual(line({ EDITOR: "code --wait" }), '"code --wait "%BATUTA_EDITED_FILE%""');
  strictEqual(line({ EDITOR: "C:\\a b.exe" }), '""C:\\a b.exe" "%BATUTA_EDITED_FILE%""');
  deepStrictEqual(editorLaunch(on("windows"), "a&b").env, { BATUTA_EDITED_FILE: "a&b" });
});

Deno.test("signals and busy files follow the platform", () => {
  deepStrictEqual(stopSignals(on("windows")), ["SIGINT", "SIGBREAK"]);
  deepStrictEqual(stopSignals(on("darwin")), ["SIGINT", "SIGTERM"]);
  const denied = new Deno.errors.PermissionDenied();
  ok(isFileBusy(on("windows"), denied) && !isFileBusy(on("linux"), denied));
  ok(!isFileBusy(on("windows"), new Deno.errors.NotFound()));
});

Deno.test("the commands of servers and agents need Linux, and the clients do not", () => {
  const refusal = (os: Platform["os"], line: string) =>
    findPlatformRefusal(on(os), line.split(" "));
  match(refusal("darwin", "serve") ?? "", /"batuta serve" needs Linux, .* runs macOS/);
  match(refusal("windows", "key rotate a") ?? "", /"batuta key rotate" needs Linux.*WSL/);
  strictEqual(refusal("linux", "serve"), undefined);
  for (
    const line of ["", "ctl login", "soulctl souls", "soul-lint", "config diff", "key provider"]
  ) {
    strictEqual(refusal("windows", line), undefined, line);
  }
});
