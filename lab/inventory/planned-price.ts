// `smoke` and `grade --submissions` run `up --yes`, so they ask about its price themselves.
import type { Question } from '../../engine/play/consent/consent.ts'
import type { Event } from '../../engine/report/events.ts'

/** The price in the events of `up --check`. Undefined if the hosts are free. */
export const findPlannedPrice = (events: readonly Event[]): string | undefined =>
  events.flatMap(event =>
    event.type === 'notice' && event.data && 'usdPerHourAtMost' in event.data ? event.text : [],
  )[0]

/** The plan has failed if the price is above the inventory's limit, so any limit is a consent. */
export const questionAboutPrice = (price: string, hasPriceLimit: boolean): Question => ({
  about: hasPriceLimit ? 'harmless' : 'money',
  text: price,
  adviceForScripts: 'To accept the cost, set `mostPerHour` under `ec2` in the inventory, or give --yes.',
})
