// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `core.git`, which clones Git repositories and moves their working trees to a branch,
 * tag or commit. It never discards local commits or changes.
 *
 * @module
 */

import { dirname, join } from "node:path";
import { redactUrl } from "../../../lib/base/redact.ts";
import { type Checkout, type Revision, withoutUser, WorkingTree } from "../backends/git.ts";
import { getIdentity } from "../host/accounts.ts";
import { discard } from "../host/disk.ts";
import { failure, unpredictable } from "../host/failure.ts";
import {
  attributeSteps,
  checkWritable,
  directorySteps,
  isOtherUser,
  newDirectoryStep,
} from "../host/file_steps.ts";
import { realPathOf, refuseUnsafeLinks } from "../host/files.ts";
import type { Host } from "../host/host.ts";
import type { Module, Plan, Step } from "../host/plan.ts";
import { narrowForSecret } from "../host/secret_modes.ts";

/** The commit that a task checked out last. It is not local, even if no branch has it. */
const APPLIED = "refs/soul/applied";

/**
 * Opens the clone at the path, if any. Git refuses a clone of another user, whose hooks could run any
 * program, so it then runs as that user. Fails for a clone of another repository.
 */
async function findClone(checkout: Checkout, host: Host): Promise<WorkingTree | undefined> {
  const { repo, path } = checkout;
  if (!host.files.find(join(path, ".git"))) return undefined;
  const { uid } = host.files.get(path, "directory");
  const isRefused = Deno.uid() === 0 && uid !== 0 &&
    !await new WorkingTree(host, checkout, undefined).findCommit("HEAD");
  const name = checkout.user ?? (isRefused ? String(uid) : undefined);
  const user = name === undefined ? undefined : await getIdentity(host, name);
  if (user !== undefined && user.uid !== uid) {
    throw failure(
      "other_owner",
      `Cannot use "${path}" as the user "${name}": it belongs to the user ${uid}; change its owner, or omit "user"`,
    );
  }
  const tree = new WorkingTree(host, checkout, user);
  // Unlike `config`, this fails with the reason if Git does not accept the repository.
  await tree.git("rev-parse", "--git-dir");
  const origin = await tree.git("config", "--default", "", "--get", "remote.origin.url");
  const bare = (address: string) => withoutUser(address).replace(/\/?(?:\.git)?\/?$/, "");
  if (bare(origin) === bare(repo)) return tree;
  throw failure(
    "other_repository",
    `Cannot use "${path}" for "${redactUrl(repo)}": ${
      origin === "" ? 'it has no remote "origin"' : `it is a clone of "${redactUrl(origin)}"`
    }; change its remote "origin", or name another path`,
  );
}

/** Whether a commit has ancestors that neither the repository nor `others` are known to have. */
async function hasLocalCommits(
  tree: WorkingTree,
  commit: string,
  ...others: string[]
): Promise<boolean> {
  const known = ["--remotes", "--glob=refs/soul/*", ...others];
  return await tree.git("rev-list", "--max-count=1", commit, "--not", ...known, "--") !== "";
}

function branchOf({ kind, name }: Revision): string | undefined {
  return kind === "branch" ? name.slice("refs/heads/".length) : undefined;
}

async function checkOut(tree: WorkingTree, commit: string, branch?: string): Promise<void> {
  const how = branch === undefined ? ["--detach"] : ["-B", branch];
  await tree.git("checkout", "--quiet", "--no-overwrite-ignore", ...how, commit, "--");
  await tree.git("update-ref", APPLIED, commit);
  if (branch !== undefined) await tree.git("update-ref", `refs/remotes/origin/${branch}`, commit);
}

async function clone(tree: WorkingTree, host: Host): Promise<void> {
  const { path } = tree.checkout;
  const revision = await tree.findRevision();
  await tree.clone(revision);
  if (revision.kind === "branch" || revision.kind === "tag") {
    return void await tree.git("update-ref", APPLIED, "HEAD");
  }
  try {
    await checkOut(tree, await tree.fetch(revision));
  } catch (error) {
    // The next run would take a clone without files for a finished one.
    for (const name of host.files.list(path)) discard(join(path, name));
    throw error;
  }
}

async function planClone(checkout: Checkout, host: Host): Promise<Plan> {
  const { repo, path, branch } = checkout;
  const place = realPathOf(path);
  const now = host.files.findKind(place, "directory");
  if (host.files.list(path).length > 0) {
    throw failure("not_empty", `Cannot clone into "${path}": it is not empty`);
  }
  const user = checkout.user === undefined ? undefined : await getIdentity(host, checkout.user);
  const steps = directorySteps(host, dirname(path));
  if (user && isOtherUser(user.uid) && now?.uid !== user.uid) {
    refuseUnsafeLinks(path);
    const owner = { uid: user.uid, gid: user.gid };
    steps.push(
      ...now ? attributeSteps(host, place, now, owner) : [newDirectoryStep(host, place, owner)],
    );
  }
  const tree = new WorkingTree(host, checkout, user);
  const step: Step = {
    summary: `clone ${branch} of ${redactUrl(repo)} into ${path}${
      host.hasSecret ? ", with a private .git" : ""
    }`,
    act: () => clone(tree, host),
    async foresee() {
      await checkWritable(host, now ? join(path, ".git") : path);
      host.files.foresee(place, "unknown");
    },
  };
  return {
    steps: [...steps, step],
    result: { path, head: "" },
    resultAfter: async () => ({ head: await tree.git("rev-parse", "HEAD") }),
  };
}

/** Fails if a task would leave a branch or a detached HEAD that has work in progress. */
async function refuseLeaving(
  tree: WorkingTree,
  current: string,
  ...known: string[]
): Promise<void> {
  const { path, branch } = tree.checkout;
  if (!await hasLocalCommits(tree, "HEAD", ...known)) {
    return;
  }
  throw failure(
    current === "" ? "diverged" : "other_branch",
    `Cannot move "${path}" to "${branch}": ${
      current === "" ? "its detached HEAD" : `its branch "${current}"`
    } has local commits; push or drop them`,
  );
}

/** Returns the commit and branch to check out. Only a full commit ID needs no network. */
async function findTarget(
  tree: WorkingTree,
  current: string,
  host: Host,
): Promise<{ head: string; branch?: string | undefined }> {
  const { path, branch: name } = tree.checkout;
  if (/^(?:[\da-f]{40}|[\da-f]{64})$/i.test(name)) {
    const head = await tree.findCommit(name) ?? (host.isDryRun ? name.toLowerCase() : undefined);
    if (head !== undefined) return { head };
  }
  if (host.isDryRun) {
    host.files.foresee(realPathOf(path), "unknown");
    throw unpredictable("A dry run does not fetch from the repository");
  }
  const revision = await tree.findRevision();
  const branch = branchOf(revision);
  return { head: await tree.fetch(revision, branch === current), branch };
}

async function planPull(tree: WorkingTree, host: Host): Promise<Plan> {
  const { path, branch: name } = tree.checkout;
  const now = await tree.git("rev-parse", "HEAD");
  const current = await tree.git("branch", "--show-current");
  const staysOnBranch = [current, `refs/heads/${current}`].includes(name);
  if (current !== "" && !staysOnBranch) await refuseLeaving(tree, current);
  const { head, branch } = await findTarget(tree, current, host);
  const result = { path, head };
  if (head === now && (branch ?? current) === current) {
    if (current === "" && !host.isDryRun) await tree.git("update-ref", APPLIED, head);
    return { steps: [], result };
  }
  if (current === "") await refuseLeaving(tree, current, head, "--branches", "--tags");
  const local = branch && await tree.findCommit(`refs/heads/${branch}`);
  if (local && await hasLocalCommits(tree, local, head)) {
    throw failure(
      "diverged",
      `Cannot fast-forward "${path}": it has local commits that "${name}" lacks; push or drop them`,
    );
  }
  const step: Step = {
    summary: head === now
      ? `switch ${path} to the branch ${branch}`
      : `move ${path} from ${now.slice(0, 12)} to ${head.slice(0, 12)}`,
    act: () => checkOut(tree, head, branch),
    foresee: () => host.files.foresee(realPathOf(path), "unknown"),
  };
  return { steps: [step], result };
}

/** Git stores the URL in its configuration, and in logs and other files beside it. */
function narrowingSteps({ path }: Checkout, host: Host): Step[] {
  return [".git", ".git/config"].flatMap((name) => {
    const place = join(realPathOf(path), name);
    const isInside = name === ".git" || host.files.find(dirname(place))?.kind === "directory";
    const now = isInside ? host.files.find(place) : undefined;
    if (now === undefined || now.kind === "symbolic link") return [];
    return attributeSteps(host, place, now, narrowForSecret(host, place, now, {}, "set user"));
  });
}

export const gitModule: Module<"git"> = {
  async "core.git.cloned"(checkout, host) {
    const tree = await findClone(checkout, host);
    if (tree === undefined) return await planClone(checkout, host);
    return {
      steps: narrowingSteps(checkout, host),
      result: { path: checkout.path, head: await tree.git("rev-parse", "HEAD") },
    };
  },

  async "core.git.pulled"(checkout, host) {
    const tree = await findClone(checkout, host);
    if (tree === undefined) return await planClone(checkout, host);
    const narrowing = narrowingSteps(checkout, host);
    const plan = await planPull(tree, host);
    return { ...plan, steps: [...narrowing, ...plan.steps] };
  },
};
