// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `core.pkg`, which installs, upgrades, holds and removes packages. The package lists are
 * refreshed once per run, when a task first needs them, and never in a dry run.
 *
 * @module
 */

import { systemClock } from "../../../lib/base/clock.ts";
import type { Package, PackageTool, Request } from "../backends/package_tool.ts";
import { getPackageTool } from "../backends/packages.ts";
import { failure, unpredictable } from "../host/failure.ts";
import { realPathOf } from "../host/files.ts";
import { describeExit, type Host, runUnchecked } from "../host/host.ts";
import type { Module, Params, Plan, Step } from "../host/plan.ts";
import { packageStep, refuseDependents } from "./pkg_transaction.ts";

/** apt waits for the dpkg lock by itself, but not for the lock on its package lists. */
const LOCK_WAIT_SECONDS = 120;

/** Refreshes the package lists once per run. Returns an error message if that fails. */
async function refreshLists(host: Host, tool: PackageTool): Promise<string | undefined> {
  if (Deno.uid() !== 0) {
    throw failure("needs_root", "Cannot refresh the package lists: this requires root");
  }
  for (let waited = 0; !host.isDryRun && !host.memory.hasFreshPackageLists; waited++) {
    const exit = await runUnchecked(host, tool.refresh, tool.options);
    if (exit.code === 0) host.memory.hasFreshPackageLists = true;
    else if (exit.stderr.includes("Could not get lock") && waited < LOCK_WAIT_SECONDS) {
      await systemClock.sleep(1000, host.signal);
    } else return `Cannot refresh the package lists: ${describeExit(tool.refresh[0], exit)}`;
  }
  return undefined;
}

/** A package that a task wants, under its real name. */
interface Choice extends Package {
  /** The name in the task, which may be virtual. */
  readonly asked: string;
  /** What to install, unless the package is already as the task wants it. */
  readonly request?: Request;
  /** The installed version that `request` replaces. */
  readonly before?: string | undefined;
}

function subjectsOf(names: readonly string[]): string[] {
  return names.map((name) => `package "${name}"`);
}

async function listHeld({ holds }: PackageTool): Promise<string[]> {
  return typeof holds === "string" ? [] : await holds.list();
}

function notOffered(host: Host, lack: string): Error {
  return host.isDryRun
    ? unpredictable(`${lack}, but a dry run does not refresh the package lists`)
    : failure("not_offered", lack);
}

/** Finds the package that satisfies a request, as the package manager would. */
async function choose(
  host: Host,
  tool: PackageTool,
  request: Request,
  refresh: () => Promise<void>,
): Promise<Choice> {
  const { name, version: wanted, file } = request;
  const now = await tool.findInstalled(name);
  if (now?.isWhole && (!wanted || tool.isVersion(now.version, wanted))) {
    return { asked: name, name, version: now.version };
  }
  const provider = now || wanted ? undefined : await tool.findProvider(name);
  if (provider === undefined || Deno.uid() === 0) await refresh();
  const offered = file ? [wanted ?? ""] : provider?.replaces ? [] : await tool.listOffered(name);
  const version = offered.find((each) => !wanted || tool.isVersion(each, wanted));
  if (version !== undefined) return { asked: name, name, version, request, before: now?.version };
  if (offered.length > 0) {
    const others = [...new Set(offered)].join(", ");
    throw notOffered(host, `No repository offers version "${wanted}" of "${name}", only ${others}`);
  }
  const providers = provider ? [provider.name] : wanted ? [] : await tool.listProviders(name);
  if (providers.length > 1) {
    throw failure(
      "ambiguous",
      `Cannot install the virtual package "${name}": name one of ${providers.sort().join(", ")}`,
    );
  }
  const [real = name] = providers;
  const installed = provider && await tool.findInstalled(real);
  if (installed) return { asked: name, name: real, version: installed.version };
  const [candidate] = real === name ? [] : await tool.listOffered(real);
  if (candidate === undefined) throw notOffered(host, `No repository offers a package "${name}"`);
  return { asked: name, name: real, version: candidate, request: { name: real } };
}

async function installSteps(
  host: Host,
  tool: PackageTool,
  choices: readonly Choice[],
  how: { isUpgrade: boolean; mayRemove: boolean },
): Promise<Step[]> {
  const changed = choices.filter(({ request }) => request);
  if (changed.length === 0) return [];
  const items = changed.map(({ name, version, before }) =>
    how.isUpgrade ? `${name} from ${before} to ${version}` : `${name} ${version}`
  );
  const command = await tool.install(changed.flatMap(({ request }) => request ?? []), how);
  return [
    packageStep(
      host,
      tool,
      `${how.isUpgrade ? "upgrade" : "install"} ${items.join(", ")}`,
      command,
    ),
  ];
}

/** Surrounds the steps that change packages with those that release and set holds. */
async function withHolds(
  tool: PackageTool,
  choices: readonly Choice[],
  hold: boolean | undefined,
  steps: readonly Step[],
): Promise<readonly Step[]> {
  const { holds } = tool;
  if (hold && typeof holds === "string") throw failure("no_backend", `Cannot set a hold: ${holds}`);
  if (typeof holds === "string" || hold === undefined && steps.length === 0) return steps;
  const held = await holds.list();
  const namesOf = (fits: (choice: Choice, isHeld: boolean) => unknown) =>
    choices.filter((each) => fits(each, held.includes(each.name))).map(({ name }) => name);
  const moved = namesOf(({ request }, isHeld) => isHeld && request);
  if (hold === undefined && moved.length > 0) {
    throw failure(
      "held",
      `Cannot change the held package "${
        moved[0]
      }": set hold to true to hold the new version, or to false to release it`,
    );
  }
  const step = (names: string[], isHeld: boolean): Step[] =>
    names.length === 0 ? [] : [{
      summary: `${isHeld ? "hold" : "release"} ${names.join(", ")}`,
      needsRoot: true,
      mustFinish: true,
      act: () => holds.set(names, isHeld),
    }];
  // A simulation would fail on the hold, which a dry run does not release.
  const inner = moved.length === 0 ? steps : steps.map((each): Step => ({
    ...each,
    foresee() {},
    async act() {
      if (hold) await holds.set(moved, false);
      try {
        await each.act();
      } finally {
        if (hold) await holds.set(moved, true);
      }
    },
  }));
  return hold
    ? [...inner, ...step(namesOf((_, isHeld) => !isHeld), true)]
    : [...step(namesOf((_, isHeld) => isHeld && hold === false), false), ...inner];
}

function planOf(tool: PackageTool, choices: readonly Choice[], steps: readonly Step[]): Plan {
  const resultOf = (all: readonly Choice[]) => ({
    name: all.map(({ asked }) => asked).join(", "),
    version: all.length === 1 ? all[0]?.version ?? "" : "",
    versions: Object.fromEntries(all.map(({ asked, version }) => [asked, version])),
  });
  return {
    subject: subjectsOf(choices.map(({ name }) => name)),
    steps,
    result: resultOf(choices),
    resultAfter: async () =>
      resultOf(
        await Array.fromAsync(choices, async (each) => ({
          ...each,
          version: (await tool.findInstalled(each.name))?.version ?? each.version,
        })),
      ),
  };
}

async function requestsOf(
  { name = [], version, path }: Params<"core.pkg.installed">,
  host: Host,
  tool: PackageTool,
): Promise<Request[]> {
  if (path !== undefined) {
    const { content } = host.files.get(realPathOf(path), "file");
    if (content instanceof Uint8Array) throw unpredictable(`An earlier task would write "${path}"`);
    return [{ ...await tool.inspect(content.file), file: path }];
  }
  if (version && (name.length > 1 || name[0]?.includes("="))) {
    throw failure(
      "invalid_params",
      'Parameter "version" is for a single name: write each item as NAME=VERSION',
    );
  }
  return [...new Set(name)].map((item) => {
    const [name = "", own = version] = item.split("=");
    return { name, version: own };
  });
}

/** Half-installed packages count as work, although the package manager lists no upgrade for them. */
async function planUpgrade(host: Host, tool: PackageTool): Promise<Plan> {
  const { names = [], command = [] } = await tool.findUnfinished?.() ?? {};
  const exit = await tool.simulate(tool.upgrade);
  if (exit.code !== 0 && names.length === 0) {
    throw failure("program_failed", describeExit(tool.upgrade[0], exit));
  }
  const added = [...new Set(tool.listAdded(exit.stdout))].sort();
  const kept_back = [...new Set(tool.listKeptBack?.(exit.stdout))].sort();
  if (kept_back.length > 0) {
    host.warnings.add(
      `These upgrades are kept back by a hold, a conflict or phasing: ${kept_back.join(", ")}`,
    );
  }
  const finish = packageStep(host, tool, `finish the installation of ${names.join(", ")}`, command);
  const upgrade = packageStep(host, tool, `upgrade ${added.join(", ") || "all"}`, tool.upgrade);
  const packages = [...new Set([...names, ...added])].sort();
  if (packages.length === 0 && host.isDryRun) {
    const known = kept_back.length > 0 ? ` except ${kept_back.join(", ")} (kept back)` : "";
    throw unpredictable(
      `No upgrade is known${known}, but a dry run does not refresh the package lists`,
    );
  }
  // A newer version may be the fix, and an upgrade that can start configures all packages.
  const steps = exit.code !== 0
    ? [finish, upgrade]
    : added[0]
    ? [upgrade]
    : names[0]
    ? [finish]
    : [];
  return { subject: subjectsOf(packages), steps, result: { packages, kept_back } };
}

/** A failed task can leave its own packages whole, and a dependency or a trigger half done. */
async function warnAboutUnfinished(host: Host, tool: PackageTool): Promise<void> {
  const { names = [] } = await tool.findUnfinished?.() ?? {};
  if (names.length === 0) return;
  host.warnings.add(
    `These packages are half installed: ${names.join(", ")}; core.pkg.upgraded finishes them`,
  );
}

/** The mark does not count as a change, which would restart the service of an unchanged package. */
async function keepInstalled(
  host: Host,
  tool: PackageTool,
  choices: readonly Choice[],
): Promise<void> {
  await warnAboutUnfinished(host, tool);
  if (!host.isDryRun && Deno.uid() === 0) await tool.markManual?.(choices.map(({ name }) => name));
}

export const pkgModule: Module<"pkg"> = {
  async "core.pkg.installed"(params, host) {
    const tool = getPackageTool(host);
    // A failed refresh is only a warning, so that one broken repository does not block the others.
    let refreshed: Promise<void> | undefined;
    const refresh = () =>
      refreshed ??= refreshLists(host, tool).then((trouble) =>
        void (trouble && host.warnings.add(trouble))
      );
    const choices = await Array.fromAsync(
      await requestsOf(params, host, tool),
      (each) => choose(host, tool, each, refresh),
    );
    const steps = await installSteps(host, tool, choices, {
      isUpgrade: false,
      mayRemove: params.allow_remove,
    });
    if (steps.length === 0) await keepInstalled(host, tool, choices);
    return planOf(tool, choices, await withHolds(tool, choices, params.hold, steps));
  },

  async "core.pkg.latest"({ name: names, allow_remove: mayRemove }, host) {
    const tool = getPackageTool(host);
    const trouble = await refreshLists(host, tool);
    if (trouble) throw failure("lists_stale", trouble);
    const held = await listHeld(tool);
    const [added, present]: [Choice[], Choice[]] = [[], []];
    for (const asked of new Set(names)) {
      const choice = await choose(host, tool, { name: asked }, () => Promise.resolve());
      const { name, version: before } = choice;
      if (choice.request) added.push(choice);
      else if (!await tool.hasUpgrade(name, before)) present.push(choice);
      else if (held.includes(name)) {
        host.warnings.add(`The package "${name}" is held at ${before}, so it is not upgraded`);
        present.push(choice);
      } else {
        const [version = ""] = await tool.listOffered(name);
        present.push({ ...choice, version, before, request: { name } });
      }
    }
    const steps = [
      ...await installSteps(host, tool, present, { isUpgrade: true, mayRemove }),
      ...await installSteps(host, tool, added, { isUpgrade: false, mayRemove }),
    ];
    if (steps.length === 0) await keepInstalled(host, tool, present);
    const open = present.filter(({ name }) => !held.includes(name));
    if (host.isDryRun && steps.length === 0 && open.length > 0) {
      throw unpredictable(
        `${
          open.map(({ name, version }) => `${name} ${version}`).join(", ")
        } is the newest known version, but a dry run does not refresh the package lists`,
      );
    }
    return planOf(tool, [...present, ...added], steps);
  },

  async "core.pkg.upgraded"(_, host) {
    const tool = getPackageTool(host);
    const trouble = await refreshLists(host, tool);
    if (trouble) throw failure("lists_stale", trouble);
    return await planUpgrade(host, tool);
  },

  async "core.pkg.absent"({ name: asked, allow_remove }, host) {
    const tool = getPackageTool(host);
    const found: Package[] = [];
    for (const name of new Set(asked)) {
      const now = await tool.findInstalled(name);
      const provider = now ? undefined : await tool.findProvider(name);
      if (now) found.push({ name, version: now.version });
      if (provider) {
        host.warnings.add(`The package "${provider.name}" provides "${name}" and is not removed`);
      }
    }
    const plan = { subject: subjectsOf(asked), result: { name: asked.join(", ") } };
    if (found.length === 0) {
      await warnAboutUnfinished(host, tool);
      return { ...plan, steps: [] };
    }
    const names = found.map(({ name }) => name);
    const held = (await listHeld(tool)).find((name) => names.includes(name));
    if (held !== undefined) {
      if (host.memory.subjects.has(`package "${held}"`)) {
        throw unpredictable(`An earlier task would change the package "${held}"`);
      }
      throw failure(
        "held",
        `Cannot remove the held package "${held}": release it with core.pkg.installed and "hold: false" first`,
      );
    }
    const summary = `remove ${found.map(({ name, version }) => `${name} ${version}`).join(", ")}`;
    const command = await tool.remove(names);
    if (!allow_remove) await refuseDependents(host, tool, command, names);
    return { ...plan, steps: [packageStep(host, tool, summary, command, names)] };
  },
};
