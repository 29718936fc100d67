// Makes every sync of a process take SYNC_MS longer, as on a cloud volume. conditions.ts builds and preloads it.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static void wait_for_disk(void) {
  int saved = errno;
  const char *ms = getenv("SYNC_MS");
  long ns = (ms ? atof(ms) : 2) * 1e6;
  struct timespec left = { ns / 1000000000, ns % 1000000000 };
  while (nanosleep(&left, &left) == -1 && errno == EINTR) {}
  errno = saved;
}

static int writes_through(int fd) {
  int saved = errno, flags = fcntl(fd, F_GETFL);
  errno = saved;
  return flags != -1 && (flags & O_DSYNC);
}

#define SLOW(type, name, parameters, arguments, condition) \
  type name parameters { \
    static type (*real) parameters; \
    if (!real) real = dlsym(RTLD_NEXT, #name); \
    type result = real arguments; \
    if (condition) wait_for_disk(); \
    return result; \
  }

SLOW(int, fsync, (int fd), (fd), 1)
SLOW(int, fdatasync, (int fd), (fd), 1)
SLOW(ssize_t, pwrite, (int fd, const void *data, size_t size, off_t at), (fd, data, size, at), writes_through(fd))
SLOW(ssize_t, pwrite64, (int fd, const void *data, size_t size, off64_t at), (fd, data, size, at), writes_through(fd))
SLOW(ssize_t, pwritev, (int fd, const struct iovec *parts, int count, off_t at), (fd, parts, count, at), writes_through(fd))
SLOW(ssize_t, pwritev64, (int fd, const struct iovec *parts, int count, off64_t at), (fd, parts, count, at), writes_through(fd))
