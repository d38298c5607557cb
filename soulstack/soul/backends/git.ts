// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs Git in one working tree, and finds and fetches the commit that a task names. @module */

import { dirname, join } from "node:path";
import { redactUrl } from "../../../lib/base/redact.ts";
import { setAttributes } from "../host/disk.ts";
import { failure } from "../host/failure.ts";
import { realPathOf } from "../host/files.ts";
import { describeExit, type Host, runUnchecked } from "../host/host.ts";
import type { Params } from "../host/plan.ts";
import { type Exit, type Identity, networkEnvironment } from "../host/programs.ts";

export type Checkout = Params<"core.git.cloned">;

/** A ref of the remote repository by its full name, or a commit ID. */
export interface Revision {
  readonly kind: "branch" | "tag" | "ref" | "commit";
  readonly name: string;
}

export function withoutUser(address: string): string {
  return address.replace(/:\/\/[^/]*@/, "://");
}

export class WorkingTree {
  readonly #host: Host;
  readonly #user: Identity | undefined;
  readonly checkout: Checkout;

  constructor(host: Host, checkout: Checkout, user: Identity | undefined) {
    this.#host = host;
    this.#user = user;
    this.checkout = checkout;
  }

  #run(cwd: string, args: readonly string[]): Promise<Exit> {
    // GIT_CEILING_DIRECTORIES stops Git from using an enclosing repository if the clone is damaged.
    const env = {
      ...networkEnvironment(),
      GIT_TERMINAL_PROMPT: "0",
      GIT_CEILING_DIRECTORIES: dirname(realPathOf(cwd)),
    };
    const command = ["git", "-c", "protocol.ext.allow=never", ...args];
    return runUnchecked(this.#host, command, { cwd, env, user: this.#user });
  }

  async #runChecked(cwd: string, args: readonly string[]): Promise<string> {
    const exit = await this.#run(cwd, args);
    if (exit.code !== 0) throw failure("program_failed", describeExit("git", exit));
    return exit.stdout.trim();
  }

  git(...args: string[]): Promise<string> {
    return this.#runChecked(this.checkout.path, args);
  }

  /** Returns the ID of the commit that a name stands for in the clone, if any. */
  async findCommit(name: string): Promise<string | undefined> {
    const args = ["rev-parse", "--quiet", "--verify", `${name}^{commit}`];
    return (await this.#run(this.checkout.path, args)).stdout.trim() || undefined;
  }

  /** The task's URL is used, since its credentials may be newer than those in the clone. */
  get #remote(): string[] {
    const { repo } = this.checkout;
    // Git would refuse to read a local repository that does not belong to the user.
    const isForeign = this.#user !== undefined && /^(?:\/|file:)/.test(repo);
    return [
      ...isForeign ? ["--upload-pack=git -c safe.directory='*' upload-pack"] : [],
      "--",
      repo,
    ];
  }

  get #depth(): string[] {
    return this.checkout.depth ? [`--depth=${this.checkout.depth}`] : [];
  }

  /** Asks the repository what the task's `branch` is. As in `git clone`, a branch beats a tag. */
  async findRevision(): Promise<Revision> {
    const { repo, branch } = this.checkout;
    const names = [`refs/heads/${branch}`, `refs/tags/${branch}`, branch];
    const listed = (await this.#runChecked("/", ["ls-remote", ...this.#remote, ...names]))
      .split("\n").map((line) => line.split("\t")[1]);
    const name = names.find((each) => listed.includes(each));
    if (name?.startsWith("refs/heads/")) return { kind: "branch", name };
    if (name !== undefined) return { kind: name.startsWith("refs/tags/") ? "tag" : "ref", name };
    if (/^[\da-f]{7,64}$/i.test(branch)) return { kind: "commit", name: branch.toLowerCase() };
    throw failure(
      "ref_missing",
      `Cannot find "${branch}" in "${redactUrl(repo)}": name a branch, a tag or a commit ID`,
    );
  }

  /** Clones a branch or tag with its files. For other revisions, nothing is checked out. */
  async clone({ kind, name }: Revision): Promise<void> {
    const isNamed = kind === "branch" || kind === "tag";
    const { repo, path } = this.checkout;
    // Git stores the URL that it is given in a file that every user can read.
    const stored = this.#host.hasSecret && !withoutUser(repo).includes("=")
      ? withoutUser(repo)
      : repo;
    // "-c" ends the name at the first "=".
    const rewrite = `url.${
      repo.replace(/:\/\/[^/]*@/, (user) => user.replaceAll("=", "%3D"))
    }.insteadOf=${stored}`;
    await this.#runChecked("/", [
      ...stored === repo ? [] : ["-c", rewrite],
      "clone",
      "--quiet",
      isNamed ? `--branch=${name.replace(/^refs\/\w+\//, "")}` : "--no-checkout",
      ...this.checkout.depth || this.#user ? ["--no-local"] : [],
      ...this.#depth,
      ...this.#remote.with(-1, stored),
      path,
    ]);
    if (!this.#host.hasSecret) return;
    setAttributes(join(path, ".git"), { mode: 0o700 });
    setAttributes(join(path, ".git/config"), { mode: 0o600 });
    if (stored !== repo) await this.git("config", "remote.origin.url", repo);
  }

  /** Fetches a revision and returns its commit. Moves no branch. */
  async fetch({ kind, name }: Revision, isCurrentBranch = false): Promise<string> {
    const isShallow = await this.git("rev-parse", "--is-shallow-repository") === "true";
    // The new commits of the current branch must connect to the old ones.
    const fetch = ["fetch", "--quiet", ...isShallow && !isCurrentBranch ? this.#depth : []];
    if (kind !== "commit") {
      await this.git(...fetch, ...this.#remote, kind === "tag" ? `+${name}:${name}` : name);
      return await this.git("rev-parse", "FETCH_HEAD^{commit}");
    }
    // Not every server gives a commit by its ID, and none by an abbreviated ID.
    const all = ["+refs/heads/*:refs/soul/heads/*", "+refs/tags/*:refs/soul/tags/*"];
    if (!await this.findCommit(name)) {
      await this.#run(this.checkout.path, [...fetch, ...this.#remote, name]);
    }
    if (!await this.findCommit(name)) {
      await this.git(
        "fetch",
        "--quiet",
        ...isShallow ? ["--unshallow"] : [],
        ...this.#remote,
        ...all,
      );
    }
    const commit = await this.findCommit(name);
    if (commit !== undefined) return commit;
    throw failure(
      "ref_missing",
      `Cannot find "${name}" in "${
        redactUrl(this.checkout.repo)
      }": no branch, tag or single commit has this name`,
    );
  }
}
