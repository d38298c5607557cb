// SPDX-License-Identifier: AGPL-3.0-or-later

/** The interface that `core.pkg` uses for every package manager. @module */

import type { Exit, RunOptions } from "../host/programs.ts";

export interface Package {
  readonly name: string;
  readonly version: string;
}

/** A package to install: any version, an exact one, or that of a file. */
export interface Request {
  readonly name: string;
  readonly version?: string | undefined;
  readonly file?: string | undefined;
}

/** Holds keep a package at its installed version. */
export interface Holds {
  list(): Promise<string[]>;
  set(names: readonly string[], isHeld: boolean): Promise<unknown>;
}

export interface PackageTool {
  /** The options for running every command of this package manager. */
  readonly options: RunOptions;
  /** The command that updates the package index. */
  readonly refresh: readonly string[];
  /** Returns the command that completes an interrupted transaction, if that is why one failed. */
  readonly repairFor?: (failed: Exit) => readonly string[] | undefined;
  /** Returns the packages that a failure left half installed, and the command that finishes them. */
  readonly findUnfinished?: () => Promise<{ names: string[]; command: readonly string[] }>;
  /** Lists the packages that `upgrade` leaves out, from its simulated output. */
  readonly listKeptBack?: (output: string) => string[];
  /** Like `listRemoved`, without the unused dependencies, if the package manager removes those. */
  readonly listDependents?: (output: string) => string[];
  /** Keeps packages that were installed as dependencies from being removed as unused. */
  readonly markManual?: (names: readonly string[]) => Promise<void>;
  /** The holds, or the reason why this host has none. */
  readonly holds: Holds | string;
  /** Returns the installed version. `isWhole` is false if the installation was interrupted. */
  findInstalled(name: string): Promise<{ version: string; isWhole: boolean } | undefined>;
  /** Returns an installed package that provides a name. */
  findProvider(name: string): Promise<{ name: string; replaces?: boolean } | undefined>;
  /** Lists the packages in the host's package index that provide a name. */
  listProviders(name: string): Promise<string[]>;
  /** Lists the versions in the host's package index, the preferred version first. */
  listOffered(name: string): Promise<string[]>;
  hasUpgrade(name: string, installed: string): Promise<boolean>;
  /** Whether a version matches the version that a task requests. */
  isVersion(version: string, wanted: string): boolean;
  /** Returns the name and version in a package file. */
  inspect(file: string): Promise<Package>;
  /** Returns the command that installs packages, or upgrades them. */
  install(
    requests: readonly Request[],
    how: { isUpgrade: boolean; mayRemove: boolean },
  ): string[] | Promise<string[]>;
  /** The command that upgrades all packages. */
  readonly upgrade: readonly string[];
  /** Lists the packages that a command installs or upgrades, from its simulated output. */
  listAdded(output: string): string[];
  remove(names: readonly string[]): string[] | Promise<string[]>;
  /** Runs an `install`, `upgrade` or `remove` command so that it only prints what it would do. */
  simulate(command: readonly string[]): Promise<Exit>;
  /** Lists the packages that a command removes, from its real or simulated output. */
  listRemoved(output: string): string[];
}
