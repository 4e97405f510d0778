package remote

import (
	"sync"

	"golang.org/x/sync/singleflight"

	"meridian/cluster/migrate/rowfile"
)

// maxCacheEntries limits the size of each cache. A run with up to this many keys looks up each key only once.
const maxCacheEntries = 200_000

// boundedCache is a concurrency-safe map that evicts an arbitrary entry when it is full.
type boundedCache[K comparable, V any] struct {
	mu     sync.Mutex
	values map[K]V
}

func (r *boundedCache[K, V]) get(key K) (V, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	v, ok := r.values[key]
	return v, ok
}

// put stores v under key. If the cache is full, it first evicts an arbitrary entry.
func (r *boundedCache[K, V]) put(key K, v V) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.values == nil {
		r.values = map[K]V{}
	}
	for other := range r.values {
		if len(r.values) < maxCacheEntries {
			break
		}
		delete(r.values, other)
	}
	r.values[key] = v
}

func (r *boundedCache[K, V]) count() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return int64(len(r.values))
}

// lookupCache caches a region's responses to one kind of lookup. Concurrent lookups of the same key share one call.
type lookupCache[T any] struct {
	calls singleflight.Group
	boundedCache[string, lookupResult[T]]
}

// lookupResult is a cached value, or the error of all rows that need the value.
type lookupResult[T any] struct {
	value  T
	rowErr *rowfile.RowError
}

// lookup returns the cached result for key, or calls fetch. An error that fails only the row is cached like a value. An
// error that stops the run is not cached.
func (m *lookupCache[T]) lookup(key string, fetch func() (T, error)) (T, *rowfile.RowError, error) {
	if a, ok := m.get(key); ok {
		return a.value, a.rowErr, nil
	}
	var a lookupResult[T]
	shared, err, _ := m.calls.Do(key, func() (any, error) {
		if a, ok := m.get(key); ok { // another caller has just stored it
			return a, nil
		}
		value, err := fetch()
		rowErr, err := SplitRowError(err)
		a := lookupResult[T]{value, rowErr}
		if err == nil {
			m.put(key, a)
		}
		return a, err
	})
	if err == nil {
		a = shared.(lookupResult[T])
	}
	return a.value, a.rowErr, err
}
