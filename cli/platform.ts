// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * What differs between Linux, macOS and Windows for the client commands. Every function takes the
 * platform as a parameter, so that all three can be tested on one.
 *
 * @module
 */

import { posix, win32 } from "node:path";

/** An operating system, with the user's environment and files. */
export interface Platform {
  /** Other Unix systems count as Linux. */
  readonly os: "linux" | "darwin" | "windows";
  /** The value of an environment variable; `undefined` if it is unset or empty. */
  variable(name: string): string | undefined;
  exists(path: string): boolean;
}

/** A program to start, as options of `Deno.Command`. */
export interface Launch {
  readonly program: string;
  readonly args: string[];
  /** Variables to add to the environment. */
  readonly env?: Record<string, string>;
  readonly windowsRawArguments?: boolean;
}

/** The platform of this process. */
export const HOST: Platform = {
  os: Deno.build.os === "darwin" || Deno.build.os === "windows" ? Deno.build.os : "linux",
  variable: (name) => Deno.env.get(name) || undefined,
  exists(path) {
    try {
      return Deno.statSync(path) !== undefined;
    } catch {
      return false;
    }
  },
};

const NAMES = { linux: "Linux", darwin: "macOS", windows: "Windows" };

function pathsOf({ os }: Platform): typeof posix {
  return os === "windows" ? win32 : posix;
}

function below(platform: Platform, folder: string | undefined, ...parts: string[]) {
  return folder === undefined ? undefined : pathsOf(platform).join(folder, ...parts);
}

/** The environment variable with the user's home directory. */
export function homeVariable({ os }: Platform): string {
  return os === "windows" ? "USERPROFILE" : "HOME";
}

/** A path in the user's home directory, as Go programs such as `talosctl` find it. */
export function inHome(platform: Platform, ...parts: string[]): string | undefined {
  return below(platform, platform.variable(homeVariable(platform)), ...parts);
}

/** A path in `XDG_CONFIG_HOME`, or else in the platform's folder for settings. */
export function inConfigFolder(platform: Platform, ...parts: string[]): string | undefined {
  const usual = {
    linux: inHome(platform, ".config"),
    darwin: inHome(platform, "Library", "Application Support"),
    windows: platform.variable("APPDATA") ?? inHome(platform, "AppData", "Roaming"),
  }[platform.os];
  return below(platform, platform.variable("XDG_CONFIG_HOME") ?? usual, ...parts);
}

/** Like {@linkcode inConfigFolder}, but a file in `~/.config`, as 0.2.0 wrote it, stays in use. */
export function ownConfigFile(platform: Platform, ...parts: string[]): string | undefined {
  // On Windows, Git Bash sets HOME and PowerShell does not. Both must find the same file.
  const earlier = platform.variable("XDG_CONFIG_HOME") !== undefined ? [] : [
    below(platform, platform.variable("HOME"), ".config", ...parts),
    inHome(platform, ".config", ...parts),
  ];
  return earlier.find((path) => path !== undefined && platform.exists(path)) ??
    inConfigFolder(platform, ...parts);
}

/** A path in the `.kube` folder that `kubectl` uses. On Windows, it tries three home directories. */
export function inKubeFolder(platform: Platform, ...parts: string[]): string | undefined {
  const [home, profile, drive, path] = ["HOME", "USERPROFILE", "HOMEDRIVE", "HOMEPATH"]
    .map((name) => platform.variable(name));
  if (platform.os !== "windows") return below(platform, home ?? profile, ".kube", ...parts);
  const onDrive = drive && path && drive + path;
  const chosen =
    [home, onDrive, profile].find((each) =>
      each && platform.exists(win32.join(each, ".kube", "config"))
    ) ?? [home, profile, onDrive].find((each) => each && platform.exists(each)) ??
      home ?? profile ?? onDrive;
  return below(platform, chosen, ".kube", ...parts);
}

/** The paths of a list such as `KUBECONFIG`, which Windows separates with `;` and may quote. */
export function splitPathList({ os }: Platform, list: string): string[] {
  if (os !== "windows") return list.split(":").filter((path) => path !== "");
  return (list.match(/(?:"[^"]*"|[^;])+/g) ?? []).map((path) => path.replaceAll('"', ""));
}

/** Whether a path is in a directory. On Windows, no relative path leads to another drive. */
export function isBelow(platform: Platform, directory: string, path: string): boolean {
  const { relative, isAbsolute, sep } = pathsOf(platform);
  const steps = relative(directory, path);
  return steps.split(sep)[0] !== ".." && !isAbsolute(steps);
}

function systemProgram(platform: Platform, name: string): string {
  return win32.join(platform.variable("SystemRoot") ?? "C:\\Windows", "System32", name);
}

/** The program that opens a web URL. No shell reads the URL, because it comes from the server. */
export function browserLaunch(platform: Platform, url: string): Launch {
  const chosen = platform.variable("BROWSER");
  if (chosen !== undefined) return { program: chosen, args: [url] };
  if (platform.os === "windows") {
    const program = systemProgram(platform, "rundll32.exe");
    return { program, args: ["url.dll,FileProtocolHandler", url] };
  }
  return { program: platform.os === "darwin" ? "open" : "xdg-open", args: [url] };
}

/** The command line of the user's editor. */
export function editorOf(platform: Platform): string {
  return (platform.variable("VISUAL") ?? platform.variable("EDITOR"))?.trim() ||
    (platform.os === "windows" ? "notepad" : "vi");
}

/** The program that edits a file. A path with spaces may be quoted, or stand alone. */
export function editorLaunch(platform: Platform, file: string): Launch {
  const editor = editorOf(platform);
  const isPath = pathsOf(platform).isAbsolute(editor) && platform.exists(editor);
  if (platform.os === "windows") {
    // Only cmd.exe starts a batch file, such as `code`. It does not expand a variable's value again.
    const line = `${isPath ? `"${editor}"` : editor} "%BATUTA_EDITED_FILE%"`;
    return {
      program: systemProgram(platform, "cmd.exe"),
      args: ["/d", "/v:off", "/s", "/c", `"${line}"`],
      env: { BATUTA_EDITED_FILE: file },
      windowsRawArguments: true,
    };
  }
  if (isPath) return { program: editor, args: [file] };
  if (/^(?:["']|\S*\\ )/.test(editor)) {
    return { program: "/bin/sh", args: ["-c", `${editor} "$1"`, "sh", file] };
  }
  const [program = editor, ...args] = editor.split(/\s+/);
  return { program, args: [...args, file] };
}

/** The signals that ask a command to stop. */
export function stopSignals({ os }: Platform): readonly Deno.Signal[] {
  return ["SIGINT", os === "windows" ? "SIGBREAK" : "SIGTERM"];
}

/** Whether an error of a file operation may only mean that another program has the file open. */
export function isFileBusy({ os }: Platform, error: unknown): boolean {
  return os === "windows" &&
    (error instanceof Deno.errors.PermissionDenied || Object(error).code === "EBUSY");
}

/** The C library of a Unix system, with its `open` flags `O_RDWR | O_CLOEXEC`. */
export function cLibraryOf(
  { os }: Platform,
): { readonly path?: string; readonly openFlags: number } {
  return os === "darwin"
    ? { path: "/usr/lib/libSystem.B.dylib", openFlags: 0x1000002 }
    : { openFlags: 0x80002 };
}

/** The commands that run a server or an agent, or work on their files. */
const LINUX_COMMANDS = [
  ...["init", "serve", "lab", "configure", "dictionary", "state", "key admin", "key rotate"],
  ...["bundle import", "bundle remove", "keeper", "soul", "soulctl apply"],
];

/** The reason why a command cannot run on this platform, if there is one. */
export function findPlatformRefusal(
  { os }: Platform,
  words: readonly string[],
): string | undefined {
  const command = LINUX_COMMANDS.find((name) => `${words.join(" ")} `.startsWith(`${name} `));
  if (os === "linux" || command === undefined) return undefined;
  return `"batuta ${command}" needs Linux, and this computer runs ${
    NAMES[os]
  }. Run it on a Linux ` +
    `host, in a container or in ${os === "windows" ? "WSL" : "a virtual machine"}; ` +
    '"batuta ctl" works here';
}
