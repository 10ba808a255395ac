/**
 * A Python program that writes to a mapped file while another process forces writeback. After each fsync, it compares
 * the file with the disk. Prints how often they differed, and the number of comparisons.
 */
export const mappedWrites = (write: string, roundSeconds: number): string => `
import mmap, os, random, time
size, end = 32 << 12, time.monotonic() + ${roundSeconds}
file = os.open('/var/tmp/mapped', os.O_CREAT | os.O_RDWR)
direct = os.open('/var/tmp/mapped', os.O_RDONLY | os.O_DIRECT)
noise = os.open('/dev/urandom', os.O_RDONLY)
os.ftruncate(file, size)
if os.fork() == 0:
    while time.monotonic() < end:
        os.fsync(file)
        time.sleep(random.random() / 50)
    os._exit(0)
memory, disk, lost, count = mmap.mmap(file, size), mmap.mmap(-1, size), 0, 0
while time.monotonic() < end:
    ${write}
    os.fsync(file)
    os.preadv(direct, [disk], 0)
    lost, count = lost + (memory[:] != disk[:]), count + 1
print(lost, count)
`
