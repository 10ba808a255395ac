import { describe, expect, it } from 'vitest'
import type { Event } from './events.ts'
import { RunBuilder } from './samples/run-builder.ts'
import { runs } from './samples/runs.ts'
import { Timeline } from './timeline.ts'

const end = (script: RunBuilder, at: number, play: string, host: string, id: string, seconds: number) =>
  script
    .at(at)
    .emit({ type: 'resource.end', play, host, role: '', kind: 'step', id, outcome: 'changed', seconds, changes: [] })

/** A run on two hosts. */
function begun(): RunBuilder {
  const script = new RunBuilder()
  script.emit({ type: 'run.start', playbook: 'up', lab: 'demo', inventory: 'demo', check: false, hosts: ['a', 'b'] })
  return script
}

function timelineOf(events: readonly Event[]): Timeline {
  const timeline = new Timeline()
  for (const event of events) timeline.on(event)
  return timeline
}

const pathOf = (events: readonly Event[]): string[] =>
  timelineOf(events)
    .criticalPath()
    .map(span => `${span.lane} ${span.what}`)

describe('the critical path', () => {
  it('continues on the slowest host at a barrier, and stays on its host within a play', () => {
    const script = begun()
    end(script, 2, 'one', 'a', 'short', 2)
    end(script, 5, 'one', 'b', 'long', 5)
    script.emit({ type: 'play.end', play: 'one', seconds: 5 })
    end(script, 6, 'two', 'b', 'quick', 1)
    end(script, 8, 'two', 'a', 'first', 3)
    end(script, 12, 'two', 'a', 'second', 4)
    script.emit({ type: 'play.end', play: 'two', seconds: 7 })
    expect(pathOf(script.events)).toEqual(['b step long', 'a step first', 'a step second'])
  })

  it('bridges a gap on its own host if no play began', () => {
    const script = begun()
    end(script, 2, 'one', 'a', 'first', 2)
    end(script, 4, 'one', 'b', 'elsewhere', 1)
    end(script, 9, 'one', 'a', 'second', 4)
    script.emit({ type: 'play.end', play: 'one', seconds: 9 })
    expect(pathOf(script.events)).toEqual(['a step first', 'a step second'])
  })

  it('continues at a barrier only with steps that ended before it', () => {
    const script = begun()
    end(script, 2, 'one', 'a', 'early', 2)
    end(script, 4.5, 'one', 'b', 'late', 4.5)
    script.emit({ type: 'play.end', play: 'one', seconds: 4.5 })
    script.at(5).emit({ type: 'play.start', play: 'two', hosts: ['a', 'b'] })
    end(script, 6, 'two', 'b', 'beside', 1)
    end(script, 9, 'two', 'a', 'last', 2.5)
    script.emit({ type: 'play.end', play: 'two', seconds: 4 })
    expect(pathOf(script.events)).toEqual(['b step late', 'a step last'])
  })

  it('waits within a play for the previous host in turn', () => {
    const script = begun()
    script.emit({ type: 'play.start', play: 'one', hosts: ['a', 'b'] })
    end(script, 3, 'one', 'a', 'first', 3)
    end(script, 5, 'one', 'b', 'second', 2)
    script.emit({ type: 'play.end', play: 'one', seconds: 5 })
    expect(pathOf(script.events)).toEqual(['a step first', 'b step second'])
  })

  it('includes the time of probes', () => {
    const script = begun()
    script.at(1).emit({ type: 'host.ready', host: 'a', address: '192.0.2.1', seconds: 1 })
    script.at(3).emit({ type: 'looked', play: 'one', host: 'a', resources: 20, seconds: 2 })
    expect(pathOf(script.events)).toEqual(['a connect by SSH', 'a probe 20 resources'])
  })

  it('includes unfinished steps', () => {
    const { spans, plays } = timelineOf(runs.left())
    expect(spans.at(-1)).toMatchObject({ lane: 'store', outcome: 'unfinished', start: 2, end: 60 })
    expect(plays).toEqual([{ play: 'Install the store', start: 0, end: 60 }])
    expect(pathOf(runs.left())).toEqual(['store store: directory /srv', 'store store: apt-packages store-server'])
  })

  it('covers the whole run with the plays that wait outside any resource', () => {
    const script = begun()
    end(script, 3, 'one', 'a', 'first', 2)
    script.emit({ type: 'play.end', play: 'one', seconds: 2 })
    script.at(9).emit({ type: 'play.end', play: 'wait', seconds: 6 })
    end(script, 10, 'two', 'a', 'second', 1)
    script.emit({ type: 'play.end', play: 'two', seconds: 1 })
    const path = timelineOf(script.events).wholePath()
    expect(path.map(({ what, start, end }) => [what, start, end])).toEqual([
      ['before the play "one"', 0, 1],
      ['step first', 1, 3],
      ['wait', 3, 9],
      ['step second', 9, 10],
    ])
  })

  it('is empty if nothing took time', () => {
    expect(pathOf([])).toEqual([])
  })
})
