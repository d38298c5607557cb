// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks that each required behavior of Soul Stack has a test. This file defines the numbers, and a
 * test covers requirements by starting its name with them, such as "S1 S2: ".
 *
 * @module
 */

/** The requirements in order, starting with S1. */
const REQUIREMENTS = [
  "Keeper, agents, PostgreSQL, Redis and Vault make one system",
  "Instances are interchangeable and hold no state",
  "All instances use the same PostgreSQL and Redis",
  "A request may go to any instance",
  "The agent dials",
  "Operators have REST, MCP and soulctl",
  "An emptied Redis loses nothing",
  "Agents use a two-way gRPC stream over mTLS",
  "A host without an agent is visited by SSH",
  "The linter needs neither Keeper nor network",
  "The three services are outside the executable",
  "No start without any of the three",
  "An agent keeps a single stream",
  "A Keeper never dials an agent",
  "An agent listens on no port",
  "Tasks go down the stream",
  "Events, reports and facts come up the stream",
  "Keepalives, not heartbeat messages, keep a host present",
  "Each end checks the other's certificate",
  "One root signs for both ends",
  "A new instance needs no data moved",
  "PostgreSQL alone holds what lasts",
  "Redis has presence, leases and signals",
  "Coming, idling and leaving write no row",
  "The Reaper removes dead rows",
  "A lease chooses one Reaper",
  "Agent and push are one program",
  "The agent waits for work as a daemon",
  "A push leaves only its changes",
  "A module does the same by either transport",
  "The transport is a field of the host's record",
  "A change of transport keeps the history",
  "The sender renders",
  "The agent has no templates, expressions or secret store",
  "Creating or operating an incarnation starts a run",
  "A run takes its service from a git ref",
  "Covens and `where` choose the hosts",
  "Secrets, input check, expressions, templates, in this order",
  "Requests carry finished tasks",
  "Tasks run in order, and twice is the same as once",
  "An event for each task, a report for each run",
  "Success on all hosts commits the state",
  "A failure locks and commits nothing",
  "All sources pass one pipeline",
  "Expressions see secrets resolved",
  "Input is checked, with a path for each violation",
  "Expressions choose hosts, fill values and read facts",
  "Templates are Go's, with the values passed to them",
  "A host gets only its own secrets",
  "The agent loads no part of the language",
  "One place has all that rendering needs",
  "The state stays until all hosts have succeeded",
  "A run waits for its slowest host",
  "The commit comes after that barrier",
  "A single failed task locks",
  "A locked incarnation refuses runs until it is released",
  "No partial result goes unnoticed",
  "A host is known by its domain name",
  "A reinstalled agent keeps its record",
  "Another name is another host",
  "The SoulSeed authenticates the agent",
  "The agent's key never leaves its host",
  "The database has fingerprints, no certificates or keys",
  "Certificates are renewed over the open stream",
  "A one-time token buys the first certificate",
  "Sources are changed in git alone",
  "Incarnations and covens are operated by REST and MCP",
  "So are providers and profiles, under rights of their own",
  "There is no cloud driver, and a task is told so",
  "A version is a git ref",
  "A dependency is an exact ref",
  "The names of Soul Stack are kept",
];

/** Returns errors for untested or unknown requirements. */
export function traceRequirements(
  tests: ReadonlyMap<string, string>,
): string[] {
  const claims = [...tests].flatMap(([file, text]) =>
    [...text.matchAll(/["`](S\d+(?: S\d+)*): /g)].flatMap(([, ids = ""]) =>
      ids.split(" ").map((id) => ({ id, file }))
    )
  );
  const faults = claims.filter(({ id }) => !REQUIREMENTS[Number(id.slice(1)) - 1]).map((
    { id, file },
  ) => `${file} names ${id}, which is not a requirement`);
  for (const [index, requirement] of REQUIREMENTS.entries()) {
    const id = `S${index + 1}`;
    if (claims.some((claim) => claim.id === id)) continue;
    faults.push(`${id} has no test ("${requirement}"): begin the name of one with "${id}: "`);
  }
  return faults;
}
