/* Threads that spin.  The argument names the way. */
#define _GNU_SOURCE
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>
#include <x86intrin.h>

#define WAY(name) __attribute__((noinline)) void name(void)

volatile int *done;
volatile long counter = 400000000;
pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

void say(const char *what) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    printf("%s %ld\n", what, (now.tv_sec - 86400) * 1000000 + now.tv_nsec / 1000);
}

void *finish(void *unused) {
    usleep(30000);
    pthread_mutex_lock(&lock);
    *done = 1;
    pthread_mutex_unlock(&lock);
    return NULL;
}

void finish_soon(void) {
    pthread_t thread;
    pthread_create(&thread, NULL, finish, NULL);
}

void on_alarm(int number) { *done = 1; }
void *end_process(void *unused) { usleep(30000); say("ended"); exit(0); }

/* Where the loop stands when the flag is set shows in the result. */
WAY(flag) {
    int place = 0;
    finish_soon();
    while (!*done) place = (place + 1) % 37;
    printf("place %d\n", place);
}

WAY(flag_under_a_lock) {
    finish_soon();
    for (int seen = 0; !seen; pthread_mutex_unlock(&lock)) {
        pthread_mutex_lock(&lock);
        seen = *done;
    }
}

WAY(signal_handler) {
    signal(SIGALRM, on_alarm);
    ualarm(30000, 0);
    while (!*done) _mm_pause();
}

WAY(other_process) {
    if (!fork()) { finish(NULL); _exit(0); }
    while (!*done) _mm_pause();
}

WAY(blocked_signals) {
    sigset_t all;
    struct sigaction action;
    signal(SIGTRAP, on_alarm);
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, NULL);
    flag();
    sigprocmask(SIG_BLOCK, NULL, &all);
    sigaction(SIGTRAP, NULL, &action);
    if (!sigismember(&all, SIGTRAP) || action.sa_handler != on_alarm) abort();
}

WAY(until_the_end) {
    pthread_t thread;
    pthread_create(&thread, NULL, end_process, NULL);
    for (;;) {}
}

WAY(keeps_tallies) {
    static long rounds = 5;
    static unsigned thrice;
    finish_soon();
    while (!*done) {
        __atomic_fetch_add(&rounds, 1, __ATOMIC_RELAXED);
        __atomic_fetch_add(&thrice, 3, __ATOMIC_RELAXED);
    }
    if (thrice != (unsigned)(3 * (rounds - 5))) abort();
    printf("rounds %ld\n", rounds);
}

/* The next three have equal general registers in each round, but come to an end. */
WAY(computes_in_memory) {
    finish_soon();
    __asm__ volatile("1: addq $-1, %0; nop; jnz 1b" : "+m"(counter));
}

WAY(compares_in_memory) {
    finish_soon();
    __asm__ volatile("1: addq $-1, %0; cmpq $0, %0; jg 1b" : "+m"(counter));
}

WAY(computes_in_vector_registers) {
    double left = 4e8;
    finish_soon();
    __asm__ volatile("1: subsd %1, %0; ucomisd %1, %0; ja 1b" : "+x"(left) : "x"(1.0));
}

WAY(never_ends) { while (!*done) _mm_pause(); }
WAY(counts) { finish_soon(); while (!*done) counter++; }
WAY(reads_cycles) { finish_soon(); while (!*done) __rdtsc(); }
WAY(reads_the_clock) { while (!*done) time(NULL); }

int main(int count, char **words) {
    done = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
#define TRY(name) if (!strcmp(words[1], #name)) name();
    TRY(flag) TRY(flag_under_a_lock) TRY(signal_handler) TRY(other_process) TRY(blocked_signals) TRY(until_the_end)
    TRY(keeps_tallies) TRY(compares_in_memory) TRY(computes_in_memory) TRY(computes_in_vector_registers)
    TRY(never_ends) TRY(counts) TRY(reads_cycles) TRY(reads_the_clock)
    say("ended");
}
