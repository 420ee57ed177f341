/**
 * Checks a new certificate's validity against the clocks. Commands date certificates by this
 * machine's clock, because a host could lie, so the host's clock only leads to warnings.
 * @module
 */
import { clockOffsetText } from '../../../base/duration-text.ts';
import { BzzzError } from '../../../base/errors.ts';
import { BACKDATE_MS, timeText, type Validity } from '../../../ca/x509/fields.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';

/** The `Date` header has whole seconds, and takes time to arrive. */
const PRECISION_MS = 5_000;

/** Reports a difference between the clocks that the certificate's backdating does not absorb. */
export function clockWarnings(
  { clockAheadMs: aheadMs = 0 }: Pick<ControlClient, 'clockAheadMs'>,
  { from, until }: Validity,
): readonly string[] {
  if (Math.abs(aheadMs) < PRECISION_MS) return [];
  const [here, there] = [Date.now(), Date.now() - aheadMs];
  const warning = (effect: string) => [
    `this machine's clock is ${clockOffsetText(aheadMs)} the host's, so ${effect}; correct the wrong clock`,
  ];
  if (from > Math.min(here, there))
    return warning(
      `the certificate is not valid yet ${from > here ? 'on this machine' : "by the host's clock"} (it starts at ${timeText(from)})`,
    );
  if (until <= there) return warning("the certificate has already expired by the host's clock");
  return -aheadMs > BACKDATE_MS ? warning('the certificate may expire that much too early') : [];
}

/**
 * Requests a certificate's signature.
 * @param clocks the {@link clockWarnings}. They explain why holders refuse the certificate's dates.
 * @throws TIMEOUT if the certificate expired meanwhile, as it can while it waits for approval.
 */
export async function signInTime(
  context: Context,
  { until }: Validity,
  clocks: readonly string[],
  sign: () => Promise<Uint8Array>,
): Promise<Uint8Array> {
  const signed = await sign().catch((thrown: unknown) => {
    context.warnAlways(clocks);
    throw thrown;
  });
  if (until > Date.now()) return signed;
  throw new BzzzError('TIMEOUT', 'the certificate expired before it was signed', {
    hint: 'repeat the request, with a longer lifetime if it needs approval',
  });
}
