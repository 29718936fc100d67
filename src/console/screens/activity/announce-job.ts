import type { JobView } from '../../../admin-api/index.js';
import { plural } from '../../format/numbers.js';
import { links } from '../../state/route.js';
import { toast } from '../../ui/toasts.js';

const VERBS: Record<JobView['kind'], string> = { redrive: 'Redriving', discard: 'Discarding', replay: 'Replaying' };

export function announceJob({ kind, total, waitsForApplication }: JobView): void {
  const what = plural(total, kind === 'replay' ? 'message' : 'dead letter');
  const link = { href: links.activity, text: 'View progress' };
  if (waitsForApplication) toast(`The ${kind} of ${what} waits for the application to start.`, 'warning', link);
  else toast(`${VERBS[kind]} ${what}.`, 'ok', link);
}
