// SPDX-License-Identifier: AGPL-3.0-or-later

/** The console on Windows, through `kernel32.dll`. @module */

import { HOST } from "./platform.ts";
import type { Terminal, TerminalAccess } from "./terminal_access.ts";

const TRANSFER = {
  parameters: ["isize", "buffer", "u32", "buffer", "usize"],
  result: "i32",
} as const;

const SYMBOLS = {
  ReadConsoleW: { ...TRANSFER, nonblocking: true },
  WriteConsoleW: TRANSFER,
  ReadFile: TRANSFER,
  GetStdHandle: { parameters: ["i32"], result: "isize" },
  GetFileType: { parameters: ["isize"], result: "u32" },
  PeekNamedPipe: {
    parameters: ["isize", "buffer", "u32", "buffer", "usize", "usize"],
    result: "i32",
  },
  SetFilePointerEx: { parameters: ["isize", "i64", "usize", "u32"], result: "i32" },
  Sleep: { parameters: ["u32"], result: "void" },
} as const;

const STARTUP_SYMBOLS = {
  CreateFileA: {
    parameters: ["buffer", "u32", "u32", "usize", "u32", "u32", "usize"],
    result: "isize",
  },
  GetConsoleWindow: { parameters: [], result: "isize" },
} as const;

const [STD_INPUT_HANDLE, FILE_TYPE_DISK, FILE_CURRENT] = [-10, 1, 1];
const [READ_AND_WRITE, SHARE_READ_AND_WRITE, OPEN_EXISTING, INVALID_HANDLE] = [
  0xc0000000,
  3,
  3,
  -1n,
];
const POLL_MS = 10;

type Library = Deno.DynamicLibrary<typeof SYMBOLS>["symbols"];

function openConsole(kernel: Library): Terminal | undefined {
  const startup = Deno.dlopen("kernel32.dll", STARTUP_SYMBOLS);
  const { CreateFileA, GetConsoleWindow } = startup.symbols;
  // Services and CI jobs have a console too, at which nobody could answer.
  const isSeen = [Deno.stdin, Deno.stdout, Deno.stderr].some((stream) => stream.isTerminal()) ||
    GetConsoleWindow() !== 0n && HOST.variable("CI") === undefined;
  const open = (name: string): bigint => {
    const path = new TextEncoder().encode(`${name}\0`);
    return CreateFileA(path, READ_AND_WRITE, SHARE_READ_AND_WRITE, 0n, OPEN_EXISTING, 0, 0n);
  };
  const [input, output] = isSeen
    ? [open("CONIN$"), open("CONOUT$")]
    : [INVALID_HANDLE, INVALID_HANDLE];
  startup.close();
  if (input === INVALID_HANDLE || output === INVALID_HANDLE) return undefined;
  // The wide functions do not depend on the console's code page.
  return {
    writeSync(bytes) {
      const text = new TextDecoder().decode(bytes).split("");
      const units = Uint16Array.from(text, (unit) => unit.charCodeAt(0));
      const written = new Uint32Array(1);
      return kernel.WriteConsoleW(output, units, units.length, written, 0n) ? bytes.length : 0;
    },
    async read(bytes) {
      const [units, count] = [new Uint16Array(bytes.length), new Uint32Array(1)];
      if (!await kernel.ReadConsoleW(input, units, units.length, count, 0n)) return 0;
      const text = String.fromCharCode(...units.subarray(0, count[0]));
      return new TextEncoder().encodeInto(text, bytes).written;
    },
  };
}

function peek(kernel: Library, bytes: Uint8Array, waitMs: number): number {
  const input = kernel.GetStdHandle(STD_INPUT_HANDLE);
  const count = new Uint32Array(1);
  if (kernel.GetFileType(input) === FILE_TYPE_DISK) {
    if (!kernel.ReadFile(input, bytes, bytes.length, count, 0n)) return 0;
    kernel.SetFilePointerEx(input, -BigInt(count[0] ?? 0), 0n, FILE_CURRENT);
    return count[0] ?? 0;
  }
  for (let waited = 0; waited <= waitMs; waited += POLL_MS) {
    if (!kernel.PeekNamedPipe(input, bytes, bytes.length, count, 0n, 0n)) return 0;
    if (count[0]) return count[0];
    kernel.Sleep(POLL_MS);
  }
  return 0;
}

/** Binds the functions, and opens the console if somebody may be asked there. */
export function bindWindowsConsole(mayAsk: boolean): TerminalAccess {
  const kernel = Deno.dlopen("kernel32.dll", SYMBOLS).symbols;
  const terminal = mayAsk ? openConsole(kernel) : undefined;
  return { findTerminal: () => terminal, peek: (bytes, waitMs) => peek(kernel, bytes, waitMs) };
}
