// SPDX-License-Identifier: AGPL-3.0-or-later

/** API operations that change the traits (key-value attributes) of hosts and incarnations. @module */

import { isDeepStrictEqual } from "node:util";
import * as z from "zod";
import { problem } from "../problem.ts";
import { writeAudit } from "../store/audit.ts";
import { json } from "../store/database.ts";
import { NAME, TEXT, TEXTS, TRAITS } from "./fields.ts";
import { prepareSelection, SELECTOR } from "./host_selector.ts";
import { INCARNATION, requireIncarnation } from "./incarnations.ts";
import { found, operation } from "./operation.ts";

type Traits = Record<string, unknown>;

const MODE = z.enum(["merge", "replace", "remove"]);
const CHANGE = {
  traits: TRAITS.optional().describe("For merge and replace."),
  keys: z.array(TEXT.max(63)).min(1).max(100).optional().describe("For remove."),
};

interface Change extends z.output<z.ZodObject<typeof CHANGE>> {
  readonly mode: z.output<typeof MODE>;
}

function checkChange({ mode, traits, keys }: Change): void {
  if (mode === "remove" ? keys && !traits : traits && !keys) return;
  const [needed, refused] = mode === "remove" ? ["keys", "traits"] : ["traits", "keys"];
  throw problem(
    "validation-failed",
    `The mode ${mode} needs "${needed}" and takes no "${refused}"`,
  );
}

/** Returns the new traits, and the keys whose value differs. */
function applyChange(before: Traits, { mode, traits, keys = [] }: Change) {
  const kept = Object.entries(before).filter(([key]) => mode !== "replace" && !keys.includes(key));
  const after: Traits = { ...Object.fromEntries(kept), ...traits };
  const touched = Object.keys({ ...before, ...after }).filter((key) =>
    !isDeepStrictEqual(before[key], after[key])
  );
  return { after, touched };
}

export const TRAIT_OPERATIONS = [
  operation({
    route: "POST /souls/traits",
    right: "soul.traits-assign",
    summary: "Merge, replace or remove traits (key-value attributes) of hosts",
    input: {
      mode: MODE.default("merge"),
      ...CHANGE,
      selector: SELECTOR,
      dry_run: z.boolean().default(false),
    },
    alsoIn: { dry_run: "query" },
    reply: z.object({
      matched: z.int(),
      changed: z.int(),
      status: z.literal("completed"),
      mode: MODE,
      keys: TEXTS,
      dry_run: z.boolean(),
    }),
    async run(call, { selector, dry_run, ...change }) {
      checkChange(change);
      const lockSelected = await prepareSelection(call, selector);
      return await call.sql.begin(async (sql) => {
        const rows = await lockSelected(sql);
        const changes = rows.map(({ sid, traits }) => ({ sid, ...applyChange(traits, change) }))
          .filter(({ touched }) => touched.length > 0);
        await call.grant.requireTraits(sql, new Set(changes.flatMap(({ touched }) => touched)));
        const counts = { matched: rows.length, changed: changes.length };
        if (!dry_run) {
          await sql`update souls s set traits = c.after
            from jsonb_to_recordset(${json(sql, changes)}) as c(sid text, after jsonb)
            where s.sid = c.sid`;
          const payload = { ...change, selector, ...counts };
          await writeAudit(sql, call.actor, "soul.traits-assigned", payload);
        }
        const keys = change.keys ?? Object.keys(change.traits ?? {});
        return { ...counts, status: "completed", mode: change.mode, keys, dry_run };
      });
    },
  }),
  operation({
    route: "PUT /incarnations/{name}/traits",
    right: "incarnation.traits-set",
    summary: "Replace, merge or remove traits (key-value attributes) of an incarnation",
    input: { name: NAME, mode: MODE.default("replace"), ...CHANGE },
    reply: INCARNATION,
    async run(call, { name, ...given }) {
      const change = given.mode === "replace" ? { ...given, traits: given.traits ?? {} } : given;
      await call.sql.begin(async (sql) => {
        const rows = await sql`select traits from incarnations i
          where name = ${name} and ${call.grant.coversIncarnation()} for no key update`;
        const { traits } = found(rows, "incarnation", name);
        checkChange(change);
        const { after, touched } = applyChange(traits, change);
        await call.grant.requireTraits(sql, new Set(touched));
        await sql`update incarnations set traits = ${json(sql, after)}, updated_at = now()
          where name = ${name}`;
        await writeAudit(sql, call.actor, "incarnation.traits_set", {
          incarnation: name,
          ...change,
        });
      });
      return await requireIncarnation(call, name);
    },
  }),
];
